package logmanager

import "github.com/jraft-go/jraft/internal/vfs"

// OpenMemory returns an empty store that keeps the log in memory, for tests and for state that may be lost. A member
// can restart on the store until it is closed. If a member restarts on a new store, its group treats it as having
// lost its disk. Segments don't grow unless o.MaxSegmentBytes is set.
func OpenMemory(o SegmentOptions) (*Segments, error) {
	if o.MaxSegmentBytes == 0 {
		o.MaxSegmentBytes = max(1<<20, o.FirstSegmentBytes)
	}
	return StartSegments(vfs.NewMem(nil), "log", o)
}
