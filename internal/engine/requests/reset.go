package requests

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/internal/disk/datadir"
	"github.com/jraft-go/jraft/internal/engine/view"
	"github.com/jraft-go/jraft/raft"
)

// ResetPeers forcibly replaces the group's members with the voters of the given configuration. See
// node.Node.ResetPeers.
func (c *Client) ResetPeers(ctx context.Context, next raft.Configuration, dryRun bool) error {
	s, err := c.ViewAfterTurn(ctx)
	if err != nil {
		return c.env.Wrap("reset peers", raft.NotAppended, err)
	}
	next.Origin = s.Configuration.Origin
	log := c.env.Logger.With("from", s.Configuration.String(), "to", next.String(), "last", s.Last.String())
	if dryRun {
		log.Info("raft: ResetPeers would succeed; nothing was changed")
		return nil
	}
	record := datadir.AuditRecord{
		What: "reset peers", Term: s.Term, Last: s.Last, Before: s.Configuration, After: next,
	}
	outcome := raft.NotAppended
	err = c.replica.DataDir().Audit(record, func() (err error) {
		outcome, err = c.resetNow(ctx, next.Voters)
		return err
	})
	if err != nil {
		return c.env.Wrap("reset peers", outcome, err)
	}
	log.Warn("raft: ResetPeers has replaced the members of the group")
	return nil
}

// resetNow replaces the group's voters without a quorum, and returns when the new configuration is durable.
func (c *Client) resetNow(ctx context.Context, voters []raft.Peer) (raft.Outcome, error) {
	type answer struct {
		outcome raft.Outcome
		err     error
	}
	done := make(chan answer, 1)
	if err := c.replica.QueueReset(voters, func(o raft.Outcome, err error) { done <- answer{o, err} }); err != nil {
		return raft.NotAppended, err
	}
	select {
	case a := <-done:
		return a.outcome, a.err
	case <-ctx.Done():
		return raft.Unknown, ctx.Err()
	}
}

// ViewAfterTurn makes the member's event loop run and publish its status, and returns that status or a newer one.
func (c *Client) ViewAfterTurn(ctx context.Context) (*view.View, error) {
	published := make(chan struct{})
	err := c.replica.QueueViewer(published)
	if err == nil {
		err = c.env.Receive(ctx, published)
	}
	return c.latest.Load(), err
}

// CheckNoLeader succeeds once this member has known no leader for two election timeouts. It fails if a leader is still
// known after three. That delay lets the member notice a leader that has just died.
func (c *Client) CheckNoLeader(ctx context.Context) error {
	t := c.env.ElectionTimeout()
	leader, err := c.latest.AwaitNoLeader(ctx, 3*t, 2*t)
	if err == nil && leader.ID != "" {
		err = fmt.Errorf("%w: the leader is %s", raft.ErrQuorumAvailable, leader.ID)
	}
	return err
}

// AskSurvivors asks the new voters of a forced recovery, and the former members, for their last entries.
func (c *Client) AskSurvivors(voters []raft.Peer) error {
	return c.replica.QueueComparison(slices.Clone(voters))
}

// CheckSurvivorsNotAhead fails if a new voter or a former member has a newer log than this member's, or if a new voter that
// had data is silent. It waits for the new voters for two election timeouts. The other members are usually gone, so it
// waits only half a timeout for them. Call [Client.AskSurvivors] earlier, so that their connections are open.
func (c *Client) CheckSurvivorsNotAhead(ctx context.Context, voters []raft.Peer) error {
	const polls, pollsForOthers, pollsPerQuestion = 32, 8, 4
	var silent []core.Survivor
	answered := map[raft.PeerID]bool{}
	for n := 0; n == 0 || (n < polls && len(silent) > 0); n++ {
		if n%pollsPerQuestion == 0 {
			if err := c.AskSurvivors(voters); err != nil {
				return err
			}
		}
		select {
		case <-time.After(2 * c.env.ElectionTimeout() / polls):
		case <-ctx.Done():
			return fmt.Errorf("%w while waiting for the other members to tell how long their logs are; try again", ctx.Err())
		}
		s, err := c.ViewAfterTurn(ctx)
		if err != nil {
			return err
		}
		if s.Leaderless == nil {
			return fmt.Errorf("%w: the leader is %s", raft.ErrQuorumAvailable, s.Leader.ID)
		}
		silent = nil
		for _, v := range s.Survivors {
			if v.LedApart {
				return fmt.Errorf("%w: %s and %s have had leaders under different recoveries, so their terms don't tell which log is "+
					"newer. Read both logs with raftctl dir log. Then stop the member whose writes you give up, and reset the peers "+
					"on the other without it", raft.ErrBadConfiguration, v.ID, c.env.ID)
			}
			if v.Ahead {
				return fmt.Errorf("%w: the log of %s ends with entry %v, and that of %s with %v, so the reset may lose "+
					"acknowledged commands. Reset the peers on %[2]s instead. To accept the loss, use node.Force",
					raft.ErrBadConfiguration, v.ID, v.Last, c.env.ID, s.Last)
			}
			answered[v.ID] = answered[v.ID] || v.Answered
			named := slices.ContainsFunc(voters, func(p raft.Peer) bool { return p.ID == v.ID })
			if !answered[v.ID] && (named || n+1 < pollsForOthers) {
				silent = append(silent, v)
			}
		}
	}
	for _, v := range silent {
		if v.MustAnswer {
			return fmt.Errorf("%w: %s does not tell how long its log is, so the reset may erase the last copy of acknowledged "+
				"commands. Start it, or leave it out and add it later. To accept the loss, use node.Force",
				raft.ErrBadConfiguration, v.ID)
		}
	}
	return nil
}

// CheckWitnessNotAhead fails if the group's witness is running, and has a newer log than this member's. A reset would
// discard those entries, whereas a recovery from both data directories keeps them.
func (c *Client) CheckWitnessNotAhead(ctx context.Context) error {
	for {
		s, err := c.ViewAfterTurn(ctx)
		switch {
		case err != nil:
			return err
		case s.Leaderless == nil: // the group has elected a leader in the meantime
			return fmt.Errorf("%w: the leader is %s", raft.ErrQuorumAvailable, s.Leader.ID)
		case s.Last.Less(s.Leaderless.WitnessLast):
			return fmt.Errorf("%w: the log of the witness ends with entry %v, and that of %s with %v, so the reset "+
				"may lose acknowledged commands. Stop both members, and run raftctl dir recover with both "+
				"directories. To accept the loss, use node.Force",
				raft.ErrBadConfiguration, s.Leaderless.WitnessLast, c.env.ID, s.Last)
		case !s.AwaitsWitness():
			return nil
		}
		select {
		case <-time.After(s.ElectionTimeout / 4):
		case <-ctx.Done():
			return fmt.Errorf("%w while waiting for the witness to tell how long its log is; try again", ctx.Err())
		}
	}
}
