package logmanager

import "github.com/jraft-go/jraft/internal/vfs"

// OpenMemory returns an empty store that keeps the log in memory, for tests and for state that may be lost. A restarted
// member can reuse the store until the store is closed. Restarting with a new store is like losing the disk. Log
// segments have a fixed size unless o.MaxSegmentBytes is set.
func OpenMemory(o SegmentOptions) (*Segments, error) {
	if o.MaxSegmentBytes == 0 {
		o.MaxSegmentBytes = max(1<<20, o.FirstSegmentBytes)
	}
	return StartSegments(vfs.NewMem(nil), "log", o)
}
