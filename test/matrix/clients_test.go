package matrix

import (
	"bytes"
	"context"
	"fmt"
	"iter"
	"strings"
	"sync"
	"time"

	"github.com/jraft-go/jraft/node"
)

// writeLog records every command that was sent.
type writeLog struct {
	mu  sync.Mutex
	all []*write
}

type write struct {
	group, mark string
	// acknowledged is zero unless the client has learned that the command has succeeded.
	acknowledged time.Time
	// mayBeGone is true if a restore may have undone the command, and mustBeGone if a restore has.
	mayBeGone, mustBeGone bool
}

func (c *write) wasAcknowledgedBefore(t time.Time) bool {
	return !c.acknowledged.IsZero() && c.acknowledged.Before(t)
}

func (c *write) isIn(backup []byte) bool { return bytes.Contains(backup, []byte(c.mark)) }

func (l *writeLog) add(group string) *write {
	l.mu.Lock()
	defer l.mu.Unlock()
	c := &write{group: group, mark: fmt.Sprintf("(%s:%d)", group, len(l.all))}
	l.all = append(l.all, c)
	return c
}

func (l *writeLog) acknowledge(c *write) {
	l.mu.Lock()
	defer l.mu.Unlock()
	c.acknowledged = time.Now()
}

// of yields the writes of a group, under the lock.
func (l *writeLog) of(group string) iter.Seq[*write] {
	return func(yield func(*write) bool) {
		l.mu.Lock()
		defer l.mu.Unlock()
		for _, c := range l.all {
			if c.group == group && !yield(c) {
				return
			}
		}
	}
}

// write sends one command with pad more bytes through a machine.
func (w *world) write(m *machine, group string, pad int, limit time.Duration) error {
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	c := w.writes.add(group)
	item := Item{Mark: c.mark, Ballast: ballast, Pad: strings.Repeat("x", pad)}
	if group == firstGroup {
		item.Ballast = w.firstGroupBallast
	}
	if err := w.apply(ctx, m, group, item); err != nil {
		return err
	}
	w.writes.acknowledge(c)
	return nil
}

func (w *world) apply(ctx context.Context, m *machine, group string, i Item) error {
	p := m.process.Load()
	if p != nil && p.cluster != nil {
		_, err := p.add.Do(ctx, p.cluster.Group(group), i)
		return err
	}
	return w.onMember(m, group, func(n *node.Node) (err error) {
		if p.add != nil {
			_, err = p.add.Do(ctx, n, i)
		} else {
			_, err = n.Apply(ctx, encodePlain(i))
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
		marks = n.StateMachine().(faulty).StateMachine.(*plainLedger).state.Load().Marks
		return err
	})
	return marks, err
}
