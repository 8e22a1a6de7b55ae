package rafttest

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"time"

	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// Chaos applies commands for the duration d, or for a minute if d is 0. Meanwhile members crash and restart, take
// snapshots, transfer leadership and are partitioned, messages are lost, and the power fails. Then Chaos heals all
// faults, starts all members and calls [Group.SameState].
//
// The same seed gives the same run. With seed 0, Chaos picks a new seed each time. A failure prints how to repeat the
// run. On a busy machine that may take several attempts, because Go preempts goroutines. In a parallel test, and with
// the race detector, a run can't be repeated exactly.
func (g *Group) Chaos(seed uint64, d time.Duration) {
	g.t.Helper()
	if d == 0 {
		d = time.Minute
	}
	repeated := g.applied
	if len(repeated) == 0 {
		repeated = g.journal.commands()
	}
	if g.command == nil && len(repeated) == 0 {
		g.t.Fatal("rafttest: Chaos has no commands: call Apply before, or use rafttest.WithCommands")
	}
	repeated = slices.Concat(repeated, withoutKeys(g.members[0].observer.machine, repeated))
	c := &chaos{Group: g, rng: g.begin(seed), repeated: repeated}
	// Pause longer in a long test. That caps it at about 5000 actions, and so bounds its real running time.
	pause := max(50*time.Millisecond, d/5000)
	for end := time.Now().Add(d); time.Now().Before(end); {
		time.Sleep(time.Duration(c.rng.Int64N(int64(2 * pause))))
		if c.rng.IntN(15) == 0 {
			c.fault()
		} else {
			c.load()
		}
	}
	g.Heal()
	g.Restart()
	c.awaitPending()
	g.SameState()
}

type chaos struct {
	*Group
	rng *rand.Rand
	// repeated contains commands from earlier in the test. Chaos submits them again at random, unless the test provides
	// a generator with WithCommands.
	repeated [][]byte
	// pending counts the commands and admin requests that are in flight.
	pending atomic.Int64
}

// awaitPending waits until all commands and admin requests have ended. It fails the test if nothing is applied, and no
// request ends, for waitLimit.
func (c *chaos) awaitPending() {
	c.t.Helper()
	for c.pending.Load() > 0 {
		pending, applied := c.pending.Load(), c.journal.applications.Load()
		c.wait(fmt.Sprintf("%d requests of Chaos don't end, although all faults are healed", pending), func() bool {
			return c.pending.Load() != pending || c.pending.Load() == 0 || c.journal.applications.Load() != applied
		})
	}
}

// load submits up to three commands to random members.
func (c *chaos) load() {
	for range 1 + c.rng.IntN(3) {
		m, cmd := c.any(), c.next()
		if m.node != nil {
			c.submit(m, cmd)
		}
	}
}

// submit passes a command to a member without waiting for the result.
func (c *chaos) submit(m *member, cmd []byte) {
	c.pending.Add(1)
	m.node.Submit(cmd, func(node.Result, error) { c.pending.Add(-1) })
}

func (c *chaos) next() []byte {
	if c.command != nil {
		return c.command(c.rng)
	}
	return c.repeated[c.rng.IntN(len(c.repeated))]
}

func (c *chaos) any() *member { return c.members[c.rng.IntN(len(c.members))] }

// fault injects or heals one random fault that a group must tolerate.
func (c *chaos) fault() {
	c.t.Helper()
	m := c.any()
	switch c.rng.IntN(10) {
	case 0, 1:
		c.Crash(m.id)
	case 2:
		c.PowerLoss()
		c.Restart()
	case 3, 4:
		c.Restart()
	case 5:
		c.Restart(m.id)
	case 6:
		c.Partition([]raft.PeerID{m.id})
		c.setLinks(transport.Link{Drop: 0.1 * c.rng.Float64(), Duplicate: 0.1, Reorder: 0.1,
			DelayMin: time.Millisecond, DelayMax: time.Duration(1+c.rng.IntN(50)) * time.Millisecond})
	case 7:
		c.SlowDisk(time.Duration(c.rng.IntN(500))*time.Millisecond, m.id)
	case 8:
		c.Heal()
	case 9:
		c.ask(m, c.rng.IntN(2) == 0)
	}
}

// ask requests a snapshot or a leadership transfer without waiting for the result.
func (c *chaos) ask(m *member, snapshot bool) {
	n := m.node
	if n == nil {
		return
	}
	c.pending.Add(1)
	go func() {
		defer c.pending.Add(-1)
		ctx, cancel := context.WithTimeout(context.Background(), waitLimit)
		defer cancel()
		if snapshot {
			// Errors are expected, because Chaos may crash the member at any time.
			_, _ = n.Snapshot(ctx)
		} else {
			_, _ = n.TransferLeadership(ctx, "")
		}
	}()
}
