package logmanager

import "github.com/jraft-go/jraft/internal/vfs"

// OpenMemory returns an empty store that keeps the log in memory, for tests and for state that may
// be lost. A member can restart on it until it is closed. One that starts on a new store has lost
// its disk, as far as its group is concerned. Segments don't grow unless o says so.
func OpenMemory(o SegmentOptions) (*Segments, error) {
	if o.MaxSegmentBytes == 0 {
		o.MaxSegmentBytes = max(1<<20, o.FirstSegmentBytes)
	}
	return StartSegments(vfs.NewMem(nil), "log", o)
}
