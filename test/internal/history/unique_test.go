package history_test

import (
	"context"

	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/test/internal/history"
	"github.com/jraft-go/jraft/typed"
)

// badgeCalls is the part of a release that tests indexes.
type badgeCalls struct {
	// gatedClaim is nil in the old version.
	claim, gatedClaim *typed.CommandOf[history.Claim, history.Claimed]
	survey            *typed.QueryOf[struct{}, history.Survey]
}

func newBadgeCalls(app *typed.App[history.Ledger], version uint32, atomic bool) (b badgeCalls) {
	var index *typed.IndexOf[string, history.Ledger, int, history.Badge]
	if version > 1 && atomic {
		holders := func(l *history.Ledger) *typed.Map[int, history.Badge] { return &l.Badges.Holders }
		index = typed.Index[string](app, "name", holders, "Name", typed.Unique())
		b.gatedClaim = typed.Command(app, "claim2", (*history.Ledger).Claim, typed.Since(2))
	}
	b.claim = typed.Command(app, "claim", (*history.Ledger).Claim)
	b.survey = typed.Query(app, "survey", func(l *history.Ledger, _ struct{}) (history.Survey, error) {
		return l.Survey(index), nil
	})
	return b
}

func (s *processes) Claim(
	ctx context.Context, via raft.PeerID, name raft.GroupID, c history.Claim,
) (result history.Claimed, _ error) {
	err := s.call(ctx, via, func(ctx context.Context, p *process) (err error) {
		command := p.badges.claim
		if c.Gated {
			command = p.badges.gatedClaim
		}
		if command == nil {
			return raft.ErrVersion
		}
		result, err = command.Do(ctx, p.Group(string(name)), c)
		return err
	})
	return result, err
}

func (s *processes) Survey(ctx context.Context, via raft.PeerID, name raft.GroupID) (survey history.Survey, _ error) {
	err := s.call(ctx, via, func(ctx context.Context, p *process) (err error) {
		survey, err = p.badges.survey.Do(ctx, p.Group(string(name)), struct{}{}, node.Mode(node.Stale))
		return err
	})
	return survey, err
}
