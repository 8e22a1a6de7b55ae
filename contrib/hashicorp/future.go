//go:build go1.27

package raft

import (
	"errors"
	"io"

	jraft "github.com/jraft-go/jraft/raft"
)

// future is the result of an asynchronous call such as Apply or AddVoter. Its fields are set before the done channel is
// closed.
type future struct {
	done     chan struct{}
	err      error
	index    uint64
	response any
}

func newFuture() *future { return &future{done: make(chan struct{})} }

func finished(err error) *future { return newFuture().finish(err) }

func async(call func() error) *future {
	f := newFuture()
	go func() { f.finish(call()) }()
	return f
}

func (f *future) finish(err error) *future {
	f.err = err
	close(f.done)
	return f
}

func (f *future) Error() error  { <-f.done; return f.err }
func (f *future) Index() uint64 { <-f.done; return f.index }
func (f *future) Response() any { <-f.done; return f.response }

// joinFuture is the future of AddVoter. Its index is that of the server's promotion, if that follows within a second.
type joinFuture struct {
	*future
	promoted *future
}

func (f joinFuture) Index() uint64 { return f.promoted.Index() }

type configurationFuture struct{ members jraft.Configuration }

func (configurationFuture) Error() error                   { return nil }
func (f configurationFuture) Index() uint64                { return uint64(f.members.Index) }
func (f configurationFuture) Configuration() Configuration { return theirConfiguration(f.members) }

type snapshotFuture struct {
	Future
	store SnapshotStore
	id    string
}

func (f *snapshotFuture) Open() (*SnapshotMeta, io.ReadCloser, error) {
	if err := f.Error(); err != nil {
		return nil, nil, err
	}
	return f.store.Open(f.id)
}

// futureFunc is a lazy Future: the function runs only when Error is called.
type futureFunc func() error

func (f futureFunc) Error() error { return f() }

// theirError converts a jraft error to the matching error value of hashicorp/raft, if there is one. It returns
// [ErrNotLeader] only if the failed call had no effect, because programs retry after that error.
func (r *Raft) theirError(err error) error {
	if err == nil {
		return nil
	}
	is := func(target error) bool { return errors.Is(err, target) }
	switch outcome := jraft.OutcomeOf(err); {
	case r.life.Err() != nil, is(jraft.ErrFailed):
		return ErrRaftShutdown
	case is(jraft.ErrTransferring) && outcome == jraft.NotAppended:
		return ErrLeadershipTransferInProgress
	case is(jraft.ErrNotLeader), is(jraft.ErrNoLeader), is(jraft.ErrLeadershipLost),
		is(jraft.ErrTransferring), is(jraft.ErrRemoved), is(jraft.ErrStopped), jraft.IsTimeout(err):
		if outcome == jraft.NotAppended {
			return ErrNotLeader
		}
		return ErrLeadershipLost
	}
	return err
}
