package history_test

import (
	"context"
	"strconv"

	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/test/internal/history"
	"github.com/jraft-go/jraft/typed"
)

func (s *processes) Spoil(ctx context.Context, via raft.PeerID, name raft.GroupID, arg history.Spoiler, key bool) error {
	var opts []typed.DoOption
	if key {
		opts = append(opts, typed.Key(strconv.Itoa(arg.Item)))
	}
	return s.call(ctx, via, func(ctx context.Context, p *process) error {
		_, err := p.spoil.Do(ctx, p.Group(string(name)), arg, opts...)
		return err
	})
}

func (s *processes) Audit(
	ctx context.Context, via raft.PeerID, name raft.GroupID, mode node.ReadMode,
) (a history.Audit, _ error) {
	err := s.call(ctx, via, func(ctx context.Context, p *process) (err error) {
		a, err = p.audit.Do(ctx, p.Group(string(name)), struct{}{}, node.Mode(mode))
		return err
	})
	return a, err
}

func (s *processes) Roll(ctx context.Context, via raft.PeerID, name raft.GroupID, arg history.Roll) error {
	return s.call(ctx, via, func(ctx context.Context, p *process) error {
		_, err := p.roll.Do(ctx, p.Group(string(name)), arg)
		return err
	})
}

func (s *processes) EncodeRoll(arg history.Roll) []byte { return s.caller.roll.Encode(arg) }

func (s *processes) RollResult(value any) error {
	_, err := s.caller.roll.Result(value)
	return err
}
