package snapshotter

import (
	"context"
	"errors"

	"github.com/jraft-go/jraft/snapshot"
)

// installFailure describes the failed attempts to store another member's snapshot, since the last install that ended. It outlives
// the change to a newer snapshot, which would most likely fail in the same way.
type installFailure struct {
	err error // the error of the latest attempt
	// bytes is how far the most successful of these attempts got.
	bytes int64
}

// InstallFailure returns why this member has failed to store a snapshot, given how many bytes of the present one it has stored. It
// returns nil once the install has got further than all failed attempts.
func (s *Snapshotter) InstallFailure(bytes int64) error {
	if f := s.installer.failure.Load(); f != nil && bytes <= f.bytes {
		return f.err
	}
	return nil
}

// noteStoreError records an error of the snapshot store, if err is one.
func (i *install) noteStoreError(err error) {
	if err == nil || errors.Is(err, context.Canceled) || errors.Is(err, snapshot.ErrGone) {
		return
	}
	failure := &installFailure{err: err, bytes: i.watch.moved.Load()}
	if in := i.onDisk.Load(); in != nil {
		failure.bytes = max(failure.bytes, (*in).Bytes())
	}
	if earlier := i.snapshotter.installer.failure.Load(); earlier != nil {
		failure.bytes = max(failure.bytes, earlier.bytes)
	}
	i.snapshotter.installer.failure.Store(failure)
}
