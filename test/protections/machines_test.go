package protections

import (
	"context"
	"encoding/binary"
	"io"
	"time"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/typed"
)

// command is the only kind of write. Its result is the last row that was imported before it.
type command struct {
	Cost time.Duration
	// Row counts from 1 in an import, and is 0 in other commands.
	Row int
	// isDear gives the command another name in a typed application.
	isDear bool
}

// program is an application, as its callers use it.
type program interface {
	apply(ctx context.Context, n *node.Node, c command) error
	encode(c command) []byte
	// previousRow decodes the result of an encoded command.
	previousRow(value any) (int, error)
}

func newProgram(k kind, m *member) (program, fsm.StateMachine) {
	if k.isTyped() {
		return newTypedProgram(k, m)
	}
	state := &plainState{member: m}
	switch k {
	case batchKind:
		return plainProgram{}, batchState{state}
	case durableKind:
		return plainProgram{}, durableState{batchState{state}}
	}
	return plainProgram{}, state
}

type plainProgram struct{}

func (p plainProgram) apply(ctx context.Context, n *node.Node, c command) error {
	_, err := n.Apply(ctx, p.encode(c))
	return err
}

func (plainProgram) encode(c command) []byte { return encodePair(uint64(c.Cost), uint64(c.Row)) }

func (plainProgram) previousRow(value any) (int, error) { return value.(int), nil }

func encodePair(a, b uint64) []byte {
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(nil, a), b)
}

func decodePair(data []byte) (a, b uint64) {
	return binary.BigEndian.Uint64(data), binary.BigEndian.Uint64(data[8:])
}

type plainState struct {
	*member
	applied raft.Index
	lastRow int
}

// change applies an entry without taking any time.
func (s *plainState) change(e raft.Entry) (cost time.Duration, previousRow int) {
	nanoseconds, row := decodePair(e.Data)
	s.applied, previousRow = e.Index, s.lastRow
	if row > 0 {
		s.lastRow = int(row)
	}
	return time.Duration(nanoseconds), previousRow
}

func (s *plainState) Apply(e raft.Entry) any {
	cost, previousRow := s.change(e)
	s.holdLock(s.runTime(cost, 1))
	return previousRow
}

func (s *plainState) Snapshot() (fsm.Saver, error) {
	return fsm.Bytes(encodePair(uint64(s.applied), uint64(s.lastRow))), nil
}

func (s *plainState) Restore(r fsm.SnapshotReader) error {
	data, err := io.ReadAll(r)
	if err != nil {
		return err
	}
	_, row := decodePair(data)
	s.applied, s.lastRow = r.Meta().Last.Index, int(row)
	return nil
}

type batchState struct{ *plainState }

func (s batchState) ApplyBatch(b *fsm.Batch) error {
	var total time.Duration
	for i, e := range b.Entries {
		cost, previousRow := s.change(e)
		total += cost
		b.SetResult(i, previousRow)
	}
	s.holdLock(s.runTime(total, len(b.Entries)) + s.commit + s.trouble().perCommit)
	return nil
}

type durableState struct{ batchState }

func (s durableState) Applied() (raft.Index, error) { return s.applied, nil }

type typedState struct{ LastRow int }

type typedArgument struct {
	Cost time.Duration
	Row  int
}

type typedProgram struct {
	write, dear, row *typed.CommandOf[typedArgument, int]
}

func newTypedProgram(k kind, m *member) (program, fsm.StateMachine) {
	options := map[kind][]typed.Option{typedKind: {typed.NoRollback()}, isolatedKind: {typed.Isolated()}}
	app := typed.New[typedState](options[k]...)
	run := func(s *typedState, _ raft.Entry, a typedArgument) (int, error) {
		time.Sleep(m.runTime(a.Cost, 1))
		previousRow := s.LastRow
		if a.Row > 0 {
			s.LastRow = a.Row
		}
		return previousRow, nil
	}
	p := typedProgram{typed.Command(app, "write", run), typed.Command(app, "dear", run), typed.Command(app, "row", run)}
	return p, app.NewMachine()
}

func (p typedProgram) apply(ctx context.Context, n *node.Node, c command) error {
	method := p.write
	if c.isDear {
		method = p.dear
	}
	_, err := method.Do(ctx, n, typedArgument{c.Cost, c.Row})
	return err
}

func (p typedProgram) encode(c command) []byte { return p.row.Encode(typedArgument{c.Cost, c.Row}) }

func (p typedProgram) previousRow(value any) (int, error) { return p.row.Result(value) }
