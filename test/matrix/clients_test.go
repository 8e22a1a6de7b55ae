package matrix

import (
	"context"
	"strings"
	"time"

	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/test/internal/table"
)

// write sends one command with pad more bytes through a machine.
func (w *world) write(m *machine, group string, pad int, limit time.Duration) error {
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	c := w.writes.Add(group)
	item := table.Item{Mark: c.Mark, Ballast: ballast, Pad: strings.Repeat("x", pad)}
	if group == firstGroup {
		item.Ballast = w.firstGroupBallast
	}
	if err := w.apply(ctx, m, group, item); err != nil {
		return err
	}
	w.writes.Acknowledge(c)
	return nil
}

func (w *world) apply(ctx context.Context, m *machine, group string, i table.Item) error {
	p := m.process.Load()
	if p != nil && p.cluster != nil {
		_, err := p.add.Do(ctx, p.cluster.Group(group), i)
		return err
	}
	return w.onMember(m, group, func(n *node.Node) (err error) {
		if p.add != nil {
			_, err = p.add.Do(ctx, n, i)
		} else {
			_, err = n.Apply(ctx, table.EncodePlain(i))
		}
		return err
	})
}

// keepWriting writes through one machine, and turns to the next one after each error.
func (w *world) keepWriting(ctx context.Context, group string, pause, limit time.Duration) {
	for i := 0; ctx.Err() == nil; time.Sleep(pause) {
		if w.write(w.machines[i%len(w.machines)], group, 0, limit) != nil {
			i++
			time.Sleep(50 * time.Millisecond)
		}
	}
}

// read returns the marks in the state of one member, by a linearizable read.
func (w *world) read(ctx context.Context, m *machine, group string) (marks []string, err error) {
	p := m.process.Load()
	err = w.onMember(m, group, func(n *node.Node) (err error) {
		if p.list != nil {
			marks, err = p.list.Do(ctx, n, struct{}{})
			return err
		}
		_, err = n.Read(ctx)
		marks = n.StateMachine().(faulty).StateMachine.(*table.PlainLedger).Marks()
		return err
	})
	return marks, err
}
