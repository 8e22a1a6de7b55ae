package snapshot

import "github.com/jraft-go/jraft/internal/vfs"

// OpenMemory returns an empty store that keeps snapshots in memory, to go with
// logmanager.OpenMemory. Files that a state machine adds to a snapshot are copied from the disk.
func OpenMemory(o Options) (*Files, error) {
	f, err := Open(vfs.NewMem(nil), "snapshots", o)
	if err != nil {
		return nil, err
	}
	f.sources, f.copyAll = vfs.OS(), true
	return f, nil
}
