package node_test

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/internal/test/bubble"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// carrier is a transport that counts successful requests for a snapshot, and can delay them.
type carrier struct {
	transport.Transport
	gate  func(ctx context.Context, begun int64) // nil: open
	begun atomic.Int64
	calls atomic.Int64
	bytes atomic.Int64
}

func (c *carrier) Call(ctx context.Context, addr string, r *transport.Request) ([]byte, error) {
	if n := c.begun.Add(1); c.gate != nil {
		c.gate(ctx, n)
	}
	reply, err := c.Transport.Call(ctx, addr, r)
	if err == nil {
		c.calls.Add(1)
		c.bytes.Add(int64(len(reply)))
	}
	return reply, err
}

// stuckAfter lets n requests pass and blocks the others until they are canceled.
func stuckAfter(n int64, stuck chan<- struct{}) func(context.Context, int64) {
	var once sync.Once
	return func(ctx context.Context, begun int64) {
		if begun > n {
			once.Do(func() { close(stuck) })
			<-ctx.Done()
		}
	}
}

const ballast = 6 << 20 // makes the snapshot of a journal so large that it has several chunks

// withStoppedFollower runs a group of three in which one member is stopped and will need a
// snapshot.
func withStoppedFollower(t *testing.T, change func(*node.Options)) (
	c *cluster, lead *node.Node, id raft.PeerID,
) {
	c = newCluster(t, 3, func(o *node.Options) {
		calm(o) // lead keeps leading, however busy the machine is
		snapshotsOnRequest(o)
		o.StateMachine = &journal{ballast: ballast}
		if change != nil {
			change(o)
		}
	})
	lead = c.leader()
	id = c.follower().Status().ID
	c.stop(id)
	c.write(lead, 0, 50)
	c.snapshot(lead)
	return c, lead, id
}

// startWithCarrier starts a member again, with a carrier as its transport.
func (c *cluster) startWithCarrier(id raft.PeerID, gate func(context.Context, int64)) (
	*node.Node, *carrier,
) {
	before := c.change
	defer func() { c.change = before }()
	var counted *carrier
	c.change = func(o *node.Options) {
		before(o)
		counted = &carrier{Transport: o.Transport, gate: gate}
		o.Transport = counted
	}
	return c.start(id), counted
}

func TestFollowerInstallsSnapshot(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, lead, id := withStoppedFollower(t, nil)
		term := lead.Status().Term
		n, counted := c.startWithCarrier(id, func(_ context.Context, begun int64) {
			if begun == 4 { // in the middle of the install
				c.write(lead, 50, 500)
			}
		})
		c.eventually(func() bool { return n.Status().Snapshot.Last == lead.Status().Snapshot.Last })
		require.Len(t, c.converge(), 500)
		require.Equal(t, int64(1), c.machine[id].restores.Load())
		require.LessOrEqual(t, counted.calls.Load(), int64(ballast>>20+2))
		require.Equal(t, term, lead.Status().Term, "heartbeats continue")
		for command, count := range c.machine[id].counts() {
			require.Equal(t, 1, count, "%x", command)
		}
		c.stop(id) // it must be able to start from the installed snapshot
		c.start(id)
		require.Equal(t, int64(1), c.machine[id].restores.Load())
		require.Len(t, c.converge(), 500)
	})
}

func TestInstallProgress(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, lead, id := withStoppedFollower(t, nil)
		stuck := make(chan struct{})
		n, _ := c.startWithCarrier(id, stuckAfter(4, stuck))
		<-stuck
		want := lead.Status().Snapshot
		c.eventually(func() bool {
			s := n.Status()
			return s.Installing.Last == want.Last && s.InstallingBytes > 0
		})
		c.eventually(func() bool {
			for _, p := range lead.Status().Peers {
				if p.ID == id {
					return p.State == node.StateSnapshot && p.Installing.Last == want.Last &&
						p.InstallingBytes > 0 &&
						p.LastHeard < electionTimeout*4
				}
			}
			return false
		})
		require.Equal(t, ballast, int(want.Bytes/ballast*ballast))
		c.write(lead, 50, 100) // the others continue, and the member itself serves reads
		_, err := n.Read(within(t, 100*time.Millisecond), node.Mode(node.Stale))
		require.NoError(t, err)
		begun := time.Now()
		c.stop(id) // in the middle of the install
		require.Less(t, time.Since(begun), 5*time.Second)
	})
}

func TestReceiverRestartsMidway(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, _, id := withStoppedFollower(t, nil)
		stuck := make(chan struct{})
		n, first := c.startWithCarrier(id, stuckAfter(4, stuck))
		<-stuck
		c.eventually(func() bool { return n.Status().InstallingBytes == 3<<20 }) // that, and the manifest
		c.stop(id)
		_, second := c.startWithCarrier(id, nil)
		c.eventually(func() bool { return c.machine[id].restores.Load() == 1 })
		require.Len(t, c.converge(), 50)
		require.Less(t, first.bytes.Load()+second.bytes.Load(), int64(ballast+1<<20),
			"no chunk was sent twice")
		require.Greater(t, first.bytes.Load(), int64(3<<20))
	})
}

func TestSourceStopsMidway(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, lead, id := withStoppedFollower(t, nil)
		var other *node.Node
		for _, n := range c.nodes {
			if n != lead {
				other = n
			}
		}
		require.NoError(t, other.WaitApplied(within(t, 10*time.Second), lead.Status().Applied))
		// The same snapshot, taken by another member.
		require.Equal(t, c.snapshot(lead).Last, c.snapshot(other).Last)
		stuck, open := make(chan struct{}), make(chan struct{})
		var once sync.Once
		n, counted := c.startWithCarrier(id, func(ctx context.Context, begun int64) {
			if begun <= 4 {
				return
			}
			once.Do(func() { close(stuck) })
			select {
			case <-open:
			case <-ctx.Done():
			}
		})
		<-stuck
		c.eventually(func() bool { return n.Status().InstallingBytes == 3<<20 })
		c.stop(lead.Status().ID)
		close(open)
		c.eventually(func() bool { return n.Status().Snapshot.Last == other.Status().Snapshot.Last })
		require.Len(t, c.converge(), 50)
		require.Equal(t, c.leader().Status().ID, other.Status().ID)
		require.Less(t, counted.bytes.Load(), int64(ballast+2<<20),
			"chunks that had been received were not sent again")
	})
}

// TestInstallWithoutReplies: a follower whose requests for a snapshot all fail logs why, and keeps
// trying.
func TestInstallWithoutReplies(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, lead, id := withStoppedFollower(t, nil)
		var logs logBuffer
		before, open := c.change, atomic.Bool{}
		c.change = func(o *node.Options) {
			before(o)
			o.Logger = slog.New(slog.NewTextHandler(&logs, nil))
			o.Transport = dropping{o.Transport, &open}
		}
		n := c.start(id)
		c.eventually(func() bool { return logs.count("nobody there") > 0 })
		open.Store(true)
		c.eventually(func() bool { return n.Status().Snapshot.Last == lead.Status().Snapshot.Last })
		require.Equal(t, 1, logs.count("nobody there"))
		require.Len(t, c.converge(), 50)
	})
}

// dropping is a transport that fails all requests until it is open.
type dropping struct {
	transport.Transport
	open *atomic.Bool
}

func (d dropping) Call(ctx context.Context, addr string, r *transport.Request) ([]byte, error) {
	if !d.open.Load() {
		return nil, errors.New("nobody there")
	}
	return d.Transport.Call(ctx, addr, r)
}

func TestThrottle(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	const rate = 4 << 20
	for name, change := range map[string]func(o *node.Options, receiver bool){
		"receiver": func(o *node.Options, receiver bool) {
			if receiver {
				o.Snapshot.BytesPerSecond = rate
			}
		},
		"sender": func(o *node.Options, receiver bool) {
			if !receiver {
				o.Snapshot.BytesPerSecond = rate
			}
		},
	} {
		bubble.Run(t, name, func(t *testing.T) {
			var receiver atomic.Pointer[raft.PeerID]
			c, lead, id := withStoppedFollower(t, func(o *node.Options) {
				r := receiver.Load()
				change(o, r != nil && *r == o.ID)
			})
			receiver.Store(&id)
			term := lead.Status().Term
			begun := time.Now()
			n, _ := c.startWithCarrier(id, nil)
			c.eventually(func() bool { return n.Status().Snapshot.Last == lead.Status().Snapshot.Last })
			took := time.Since(begun)
			require.Greater(t, took, time.Second*(ballast-rate/2)/rate, "1 MiB is free, and the rest is not")
			require.Equal(t, term, lead.Status().Term)
			require.Len(t, c.converge(), 50)
		})
	}
}

func TestInstallFails(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	for name, fail := range map[string]func(fsm.SnapshotReader) error{
		"error": func(fsm.SnapshotReader) error { return errors.New("poisoned") },
		"panic": func(fsm.SnapshotReader) error { panic("poisoned") },
	} {
		bubble.Run(t, name, func(t *testing.T) {
			var bad atomic.Bool
			c, _, id := withStoppedFollower(t, func(o *node.Options) {
				if bad.Load() {
					o.StateMachine.(*journal).restoring = fail
				}
			})
			bad.Store(true)
			n := c.start(id)
			c.failed(n, "poisoned")
			_, err := node.Start(c.options(id))
			require.ErrorContains(t, err, "poisoned",
				"the snapshot was installed, and the start tries to restore it again")
			bad.Store(false)
			c.start(id)
			require.Len(t, c.converge(), 50)
		})
	}
}

// TestStopDuringRestore stops a member whose state machine never finishes reading a snapshot.
func TestStopDuringRestore(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		entered := make(chan struct{})
		var greedy atomic.Bool
		c, _, id := withStoppedFollower(t, func(o *node.Options) {
			if greedy.Load() {
				o.StateMachine.(*journal).restoring = func(r fsm.SnapshotReader) error {
					close(entered)
					for {
						if _, err := r.Read(nil); err != nil {
							return err
						}
						time.Sleep(time.Millisecond) // lets virtual time advance
					}
				}
			}
		})
		greedy.Store(true)
		c.start(id)
		<-entered
		c.stop(id)
		greedy.Store(false)
		c.start(id)
		require.Len(t, c.converge(), 50)
	})
}

// sieve is a transport that drops entries to one address.
type sieve struct {
	transport.Transport
	to *atomic.Pointer[string]
}

func (s sieve) Send(addr string, msgs []raft.Message) {
	if to := s.to.Load(); to != nil && *to == addr {
		msgs = slices.Clone(msgs)
		msgs = slices.DeleteFunc(msgs, func(m raft.Message) bool {
			append, ok := m.Body.(*message.AppendEntries)
			return ok && len(append.Entries) > 0
		})
	}
	s.Transport.Send(addr, msgs)
}

// TestWaitersAtInstall: a member forwards commands, learns their indexes, and then installs a
// snapshot instead of receiving the entries. Each command is reported once, as committed: the
// snapshot is of the same term.
func TestWaitersAtInstall(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var to atomic.Pointer[string]
		c := newCluster(t, 3, func(o *node.Options) {
			snapshotsOnRequest(o)
			o.Transport = sieve{o.Transport, &to}
		})
		lead, n := c.leader(), c.follower()
		c.write(lead, 0, 10)
		c.converge()
		addr := string(n.Status().ID) + ":1"
		to.Store(&addr)
		outcomes := make(chan error, 10)
		for i := range 5 {
			n.Submit(number(10+i), func(_ node.Result, err error) { outcomes <- err })
		}
		at := lead.Status().ID
		c.eventually(func() bool { return len(c.machine[at].all()) == 15 })
		reached := n.WaitApplied // a caller that waits only for the index is satisfied by the snapshot
		waited := make(chan error, 1)
		meta := c.snapshot(lead)
		go func() { waited <- reached(within(t, 10*time.Second), meta.Last.Index-1) }()
		to.Store(nil)
		for range 5 {
			refused(t, <-outcomes, raft.ErrCompacted, raft.Committed)
		}
		require.NoError(t, <-waited)
		require.Equal(t, int64(1), c.machine[n.Status().ID].restores.Load())
		r, err := n.Apply(within(t, 10*time.Second), number(15))
		require.NoError(t, err)
		require.Equal(t, 16, r.Value)
		require.Len(t, c.converge(), 16)
	})
}

// TestDamagedSnapshotIsReplaced: the leader takes another snapshot if the one that a follower needs
// is damaged.
func TestDamagedSnapshotIsReplaced(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, lead, id := withStoppedFollower(t, nil)
		meta := lead.Status().Snapshot
		c.damage(lead.Status().ID, meta.Last)
		c.start(id)
		c.eventually(func() bool { return c.machine[id].restores.Load() == 1 })
		require.Len(t, c.converge(), 50)
	})
}

func TestSlowCommandIsBlamedOnTheInstall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log logBuffer
		c, _, id := withStoppedFollower(t, nil)
		c.log = slog.New(slog.NewTextHandler(&log, nil))
		stuck := make(chan struct{})
		n, _ := c.startWithCarrier(id, stuckAfter(1, stuck))
		<-stuck

		require.Error(t, applyWithin(n, 500*time.Millisecond, "x"))
		require.Equal(t, 1, log.count(`cause="this member was installing a snapshot"`))
	})
}
