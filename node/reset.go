package node

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/internal/datadir"
	"github.com/jraft-go/jraft/raft"
)

// ResetOption is an option of [Node.ResetPeers] and [Recover].
type ResetOption func(*resetOptions)

type resetOptions struct{ dryRun, force bool }

// DryRun checks whether the reset would be refused, and changes nothing.
func DryRun() ResetOption { return func(o *resetOptions) { o.dryRun = true } }

// Force skips the wait for a leader. A member that does know a leader refuses nevertheless: stop
// that leader first.
func Force() ResetOption { return func(o *resetOptions) { o.force = true } }

// resetCall is one caller of ResetPeers.
type resetCall struct {
	voters []raft.Peer // empty: the caller only wants the status
	until  raft.Index  // must be durable before the call is finished
	done   chan struct{}

	// These may be read once done is closed.
	status  core.Status // before the reset
	outcome raft.Outcome
	err     error
}

func (r *resetCall) finish(o raft.Outcome, err error) {
	select {
	case <-r.done:
		return // only the first call counts
	default:
	}
	r.outcome, r.err = o, err
	close(r.done)
}

func (l *loop) reset(now time.Duration, r *resetCall) {
	r.status = l.core.Status()
	if len(r.voters) == 0 {
		r.finish(raft.NotAppended, nil)
		return
	}
	if err := l.core.ResetPeers(now, r.voters); err != nil {
		r.finish(raft.NotAppended, err)
		return
	}
	r.until = l.core.Status().Last.Index
	l.resets = append(l.resets, r)
}

func (l *loop) feedResets(now time.Duration) {
	for _, r := range l.work.resets {
		l.reset(now, r)
	}
	clear(l.work.resets)
	l.work.resets = l.work.resets[:0]
}

// drainResets finishes all calls when the member ends.
func (l *loop) drainResets(cause error) {
	for _, r := range append(l.resets, l.work.resets...) {
		r.finish(raft.Unknown, cause)
	}
	l.resets, l.work.resets = nil, nil
}

// finishResets finishes the calls whose configuration is durable.
func (l *loop) finishResets(now time.Duration) {
	if len(l.resets) == 0 {
		return
	}
	l.publish(now)
	durable := l.core.Status().Durable
	for len(l.resets) > 0 && l.resets[0].until <= durable {
		l.resets[0].finish(raft.Committed, nil)
		l.resets = l.resets[1:]
	}
}

// ResetPeers makes voters the only members of the group, without asking any other member. It is
// UNSAFE, and meant for a group that has lost its quorum forever. Committed commands that are
// missing from this member's log are lost. If the other members can still form a quorum, the group
// splits in two until they reach this member; then they stop.
//
// Call it on one surviving member only: the one with the longest log. Voters must contain that
// member, with a priority that lets it lead. The next election waits for all of them, for up to
// four election timeouts if one is silent, so name only members that are running and add the others
// later. If they include a majority of the old voters, one with a longer log may be elected
// instead, which undoes the reset. Read docs/OPERATIONS.md first.
//
// ResetPeers first waits for two election timeouts, unless [Force] is given. If this member then
// knows a leader, the error is [raft.ErrQuorumAvailable]: use [Node.ChangePeers]. Unusable voters
// are [raft.ErrBadConfiguration]. When it returns nil, the new configuration is on this member's
// disk, and the file audit.log in Options.Dir describes the old one.
//
// It corresponds to com.alipay.sofa.jraft.Node.resetPeers.
func (n *Node) ResetPeers(ctx context.Context, voters []raft.Peer, opts ...ResetOption) error {
	o, err := collect(opts)
	if err != nil {
		return n.wrap("reset peers", raft.NotAppended, err)
	}
	next := raft.Configuration{Voters: slices.Clone(voters)}
	err = next.Validate()
	if p, voter := next.Peer(n.opts.ID); err == nil && (!voter || p.Priority == raft.NeverLeader) {
		err = fmt.Errorf("%s, where ResetPeers was called, must be a voter that may lead", n.opts.ID)
	}
	if err != nil {
		err = fmt.Errorf("%w: %w", raft.ErrBadConfiguration, err)
	} else if err = n.checkNewPeers(voters); err == nil && !o.force {
		err = n.checkNoLeader(ctx)
	}
	if err != nil {
		return n.wrap("reset peers", raft.NotAppended, err)
	}
	query := &resetCall{done: make(chan struct{})}
	if _, err := n.resetNow(ctx, query); err != nil {
		return n.wrap("reset peers", raft.NotAppended, err)
	}
	s := &query.status
	next.Origin = s.Configuration.Origin
	log := n.log.With("from", s.Configuration.String(), "to", next.String(), "last", s.Last.String())
	if o.dryRun {
		log.Info("raft: ResetPeers would succeed; nothing was changed")
		return nil
	}
	r := &resetCall{voters: next.Voters, done: make(chan struct{})}
	record := datadir.AuditRecord{
		What: "reset peers", Term: s.Term, Last: s.Last, Before: s.Configuration, After: next,
	}
	outcome := raft.NotAppended
	err = n.opts.dataDir(n.log).Audit(record, func() (err error) {
		outcome, err = n.resetNow(ctx, r)
		return err
	})
	if err != nil {
		return n.wrap("reset peers", outcome, err)
	}
	log.Warn("raft: ResetPeers has replaced the members of the group")
	return nil
}

func (n *Node) resetNow(ctx context.Context, r *resetCall) (raft.Outcome, error) {
	if err := n.inbox.reset(r); err != nil {
		return raft.NotAppended, err
	}
	select {
	case <-r.done:
		return r.outcome, r.err
	case <-ctx.Done():
		return raft.Unknown, ctx.Err()
	}
}

// checkNoLeader returns nil once no leader has been known for two election timeouts. It waits for
// three if there is one, because a leader that died just before the call is still known for a
// while.
func (n *Node) checkNoLeader(ctx context.Context) error {
	t := n.electionTimeout()
	leader, err := n.awaitNoLeader(ctx, 3*t, 2*t)
	if err == nil && leader.ID != "" {
		err = fmt.Errorf("%w: the leader is %s", raft.ErrQuorumAvailable, leader.ID)
	}
	return err
}

// Recover does what [Node.ResetPeers] does, with the same risks, for a member that is not running.
// Dir is its data directory. Start the member afterwards as usual.
//
// Recover first copies the log to a directory recover-<time> in dir, and describes what it did in
// the file audit.log there. It returns the new configuration. With [DryRun] it changes nothing;
// [Force] has no effect.
//
// The error wraps [raft.ErrBadConfiguration] if voters are unusable, [raft.ErrCorrupt] if the log
// is damaged, or [fs.ErrNotExist] if dir holds no log. If another process uses dir, the error names
// it.
func Recover(dir string, voters []raft.Peer, opts ...ResetOption) (raft.Configuration, error) {
	o, err := collect(opts)
	if err != nil {
		return raft.Configuration{}, fmt.Errorf("raft: recover: %w", err)
	}
	next, err := datadir.Recover(dir, slices.Clone(voters), o.dryRun)
	if err != nil {
		return raft.Configuration{}, fmt.Errorf("raft: recover: %w", err)
	}
	return next, nil
}
