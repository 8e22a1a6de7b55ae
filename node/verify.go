package node

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/internal/apply"
	"github.com/jraft-go/jraft/internal/member"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// Verify compares the states of all members at one index, and returns the result. It may be called
// on any member, and does not hold up commands. Members that are down, or ten times slower than
// the majority, are left out. The result is also in the configuration, and in [Node.Health].
//
// States that differ are a result, not an error: look at Diverged and Disputed. The error wraps
// [errors.ErrUnsupported] if the state machine is no [fsm.Digester]. It is also an error if too few
// members gave a digest to say anything. If ctx ends, the comparison goes on.
func (n *Node) Verify(ctx context.Context) (raft.Verification, error) {
	fail := func(err error) (raft.Verification, error) {
		return raft.Verification{}, n.wrap("verify", raft.NotAppended, err)
	}
	if !n.opts.digests() {
		return fail(fmt.Errorf("%w: the state machine does not implement fsm.Digester",
			errors.ErrUnsupported))
	}
	if err := n.opts.unknownToForeign("comparison of states"); err != nil {
		return fail(err)
	}
	after, err := n.Read(ctx)
	if err != nil {
		return fail(errors.Unwrap(err))
	}
	n.verifier.update(n, func(v *member.Verifying) { v.After = max(v.After, after) })
	v, err := n.awaitVerification(ctx, after)
	if err != nil {
		return fail(err)
	}
	if len(v.Agreed)+len(v.Diverged)+len(v.Disputed) == 0 {
		return fail(errors.New("no majority of the voters gave digests that can be compared: see that " +
			"they run the same version, look for errors of Digest in their logs, and try again"))
	}
	return v, nil
}

// awaitVerification waits for the result of a comparison at a later index. A comparison advances
// with the heartbeats, so it looks at their pace.
func (n *Node) awaitVerification(ctx context.Context, after raft.Index) (raft.Verification, error) {
	tick := time.NewTicker(n.heartbeatInterval())
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
		case <-n.ending:
			return raft.Verification{}, n.ended()
		case <-ctx.Done():
			return raft.Verification{}, ctx.Err()
		}
		switch s := n.Status(); {
		case s.Configuration.Verification.Index > after:
			return s.Configuration.Clone().Verification, nil
		case s.Removed:
			return raft.Verification{}, raft.ErrRemoved
		case s.Configuration.Life == 0:
			return raft.Verification{}, fmt.Errorf("%w: some members run an earlier release of this "+
				"library; upgrade them first", errors.ErrUnsupported)
		}
	}
}

func (o *Options) digests() bool {
	_, ok := o.StateMachine.(fsm.Digester)
	return ok
}

// maxDigests is how many states may be pinned for digests: one, and one that is being cancelled.
const maxDigests = 2

// verifier computes the digests of this member's state, each in a goroutine of its own.
type verifier struct {
	mu    sync.Mutex // for changing level
	level atomic.Pointer[member.Verifying]

	// compared is the index of the last result in the log. A comparison up to there is only being
	// replayed.
	compared atomic.Uint64

	cancel  context.CancelFunc // of the newest digest; only the applier uses it
	pinned  atomic.Int32
	running sync.WaitGroup
}

func (v *verifier) load() member.Verifying {
	if level := v.level.Load(); level != nil {
		return *level
	}
	return member.Verifying{}
}

func (v *verifier) update(n *Node, change func(*member.Verifying)) {
	v.mu.Lock()
	defer v.mu.Unlock()
	level := v.load()
	change(&level)
	v.level.Store(&level)
	n.inbox.poke()
}

// beginDigest is called by the applier, see [apply.Applier].Compare.
func (n *Node) beginDigest(at raft.Index, pin apply.PinDigest) {
	v := &n.verifier
	if v.cancel != nil {
		v.cancel()
	}
	if pin == nil || v.pinned.Load() >= maxDigests || raft.Index(v.compared.Load()) >= at {
		n.endDigest(message.Digest{Index: at}, nil)
		return
	}
	budget := &n.host.comparisons
	if !budget.pin() {
		n.log.Warn("raft: too many states of this host are being compared, so this member's is left "+
			"out; compare fewer groups at a time", "index", uint64(at))
		n.endDigest(message.Digest{Index: at}, nil)
		return
	}
	state, err := pin()
	if err != nil {
		budget.unpin()
		n.endDigest(message.Digest{Index: at}, err)
		return
	}
	ctx, cancel := context.WithCancel(n.life)
	v.cancel = cancel
	v.pinned.Add(1)
	v.running.Go(func() {
		defer v.pinned.Add(-1)
		defer budget.unpin()
		defer n.catch("digest of the state machine")
		if sum, err := apply.Sum(ctx, state); ctx.Err() == nil {
			n.endDigest(message.Digest{Index: at, Sum: sum}, err)
		}
	})
}

func (n *Node) endDigest(d message.Digest, err error) {
	if err != nil {
		n.log.Warn("raft: Digest of the state machine failed, so this member's state is not compared",
			"index", uint64(d.Index), "error", err)
	}
	n.verifier.update(n, func(v *member.Verifying) {
		if d.Index > v.Digest.Index {
			v.Digest = d
		}
	})
}

// reportNotes logs a new version of the group, and a change in whose state differs.
func (n *Node) reportNotes(before *Status, now *raft.Configuration) {
	var old raft.Configuration
	if before != nil {
		old = before.Configuration
	}
	if now.Version > old.Version {
		n.log.Info("raft: all members have reached a version; earlier programs can no longer take part",
			"version", now.Version)
	}
	switch v, was := &now.Verification, &old.Verification; {
	case slices.Equal(v.Diverged, was.Diverged) && slices.Equal(v.Disputed, was.Disputed):
	case len(v.Diverged)+len(v.Disputed) == 0:
		n.log.Info("raft: no member's state is known to differ any longer", "index", uint64(v.Index))
	default:
		n.log.Error("raft: the states of members differ after the same commands; rebuild the wrong "+
			"ones, see docs/RUNBOOK.md", "index", uint64(v.Index), "diverged", v.Diverged,
			"disputed", v.Disputed)
	}
}
