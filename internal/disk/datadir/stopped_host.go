package datadir

import (
	"errors"
	"log/slog"

	"github.com/jraft-go/jraft/internal/disk/logarchive"
	"github.com/jraft-go/jraft/raft"
)

// StoppedHost is the data directory of a stopped Host, opened for reading many of its groups. Its shared log is verified only
// once, and no Host can start in the directory until Close is called.
type StoppedHost struct {
	Groups []raft.GroupID

	dir Dir
	// shared has only the log, or its LogError.
	shared Stopped
}

// OpenStoppedHost is like [OpenStopped], but selects no group yet.
func OpenStoppedHost(dir string, logger *slog.Logger) (_ *StoppedHost, err error) {
	h := &StoppedHost{dir: Dir{Path: dir, Logger: logger, ReadOnly: true, Archive: logarchive.ForReading()}}
	if h.Groups, err = h.shared.openSharedLog(&h.dir); err != nil {
		return nil, err
	}
	return h, nil
}

// Cluster returns the ID of the Host's cluster.
func (h *StoppedHost) Cluster() string { return h.dir.Member.Cluster }

// Open opens one of h.Groups. Close the result before h.
func (h *StoppedHost) Open(group raft.GroupID) (*Stopped, error) {
	s := &Stopped{Report: &Report{LogError: h.shared.LogError}, log: h.shared.log, sharesLog: true}
	if err := s.openFolder(h.dir, group); err != nil {
		return nil, errors.Join(err, s.Close())
	}
	if s.LogError == nil {
		s.readHistory(h.dir.Archive)
	}
	return s, nil
}

// Close releases the directory.
func (h *StoppedHost) Close() error { return h.shared.Close() }
