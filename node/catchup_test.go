package node_test

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/snapshot"
)

// withCutLog returns a group of one with default timeouts whose log is compacted, so that a new
// member needs a snapshot, and the warnings of its members.
func withCutLog(t *testing.T, change func(*node.Options)) (*cluster, *node.Node, *logBuffer) {
	log, stores := &logBuffer{}, boltStores(t)
	c := newCluster(t, 1, func(o *node.Options) {
		stores(o)
		o.ElectionTimeout = time.Second
		o.Snapshot = node.SnapshotPolicy{TrailingEntries: -1, Keep: 1}
		o.Logger = slog.New(slog.NewTextHandler(log, &slog.HandlerOptions{Level: slog.LevelWarn}))
		change(o)
	})
	lead := c.leader()
	c.write(lead, 0, 5)
	c.snapshot(lead)
	return c, lead, log
}

// meanwhile calls f again and again, until the returned function is called.
func meanwhile(every time.Duration, f func()) (stop func()) {
	done := make(chan struct{})
	var running sync.WaitGroup
	running.Go(func() {
		for {
			select {
			case <-done:
				return
			case <-time.After(every):
				f()
			}
		}
	})
	return func() { close(done); running.Wait() }
}

func TestAddWaitsForTheLeadersSave(t *testing.T) {
	slow.Test(t)
	for name, x := range map[string]struct {
		save func(context.Context) error
		is   error
		says string
	}{
		"slow": {
			func(context.Context) error { time.Sleep(30 * time.Second); return nil }, nil, "still saving",
		},
		"hangs": {
			func(ctx context.Context) error { <-ctx.Done(); return nil },
			context.DeadlineExceeded, "still saving",
		},
		"fails": {
			func(context.Context) error { return errors.New("no") }, raft.ErrCatchUp, "fails to take",
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, lead, log := withCutLog(t, func(o *node.Options) {
					o.StateMachine = database{&journal{
						saving: func(ctx context.Context, _ fsm.SnapshotWriter) error { return x.save(ctx) },
					}}
				})
				_, err := lead.ChangePeers(within(t, 40*time.Second), node.Add(c.join(2)...))
				require.ErrorIs(t, err, x.is)
				if err != nil {
					require.ErrorContains(t, err, x.says)
					return
				}
				require.Equal(t, 1, log.count(x.says))
				require.Len(t, c.converge(), 5)
			})
		})
	}
}

func TestAddOfAMemberThatRestoresSlowly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const takes = 30 * time.Second
		c, lead, _ := withCutLog(t, func(o *node.Options) {
			o.StateMachine = &journal{
				restoring: func(fsm.SnapshotReader) error { time.Sleep(takes); return nil },
			}
		})
		_, err := lead.ChangePeers(within(t, time.Hour), node.Add(c.join(2)...))
		require.NoError(t, err)
		c.write(lead, 5, 10)
		c.snapshot(lead)
		time.Sleep(takes)
		require.Len(t, c.converge(), 10)
		require.EqualValues(t, 1, c.machine["n2"].restores.Load())
	})
}

// slowFiles is a store that takes long to prepare and to publish, as with very many files.
type slowFiles struct{ snapshot.Store }

func (s slowFiles) Install(meta raft.SnapshotMeta) (snapshot.Installation, error) {
	in, err := s.Store.Install(meta)
	return &slowInstallation{Installation: in}, err
}

type slowInstallation struct {
	snapshot.Installation
	prepare sync.Once
}

func (s *slowInstallation) HandleReply(request, reply []byte) error {
	s.prepare.Do(func() { time.Sleep(80 * time.Second) }) // longer than an unused snapshot is kept
	return s.Installation.HandleReply(request, reply)
}

func (s *slowInstallation) Commit() (raft.SnapshotMeta, error) {
	time.Sleep(15 * time.Second)
	return s.Installation.Commit()
}

// The leader keeps the snapshot and the log after it, although it takes newer ones.
func TestAddWaitsForWorkOnFiles(t *testing.T) {
	slow.Test(t)
	synctest.Test(t, func(t *testing.T) {
		c, lead, log := withCutLog(t, func(o *node.Options) {
			files, err := snapshot.OpenDir(t.TempDir(),
				snapshot.Options{Cluster: o.Cluster, Group: "default", Peer: o.ID, Keep: 1})
			require.NoError(t, err)
			t.Cleanup(func() { _ = files.Close() })
			o.Snapshots, o.Snapshot.Every = slowFiles{files}, 5*time.Second
		})
		defer c.stopAll()
		defer meanwhile(7*time.Second, func() { _, _ = lead.Apply(t.Context(), []byte("x")) })()
		_, err := lead.ChangePeers(within(t, 100*time.Second), node.Add(c.join(2)...))
		require.NoError(t, err)
		require.Equal(t, 1, log.count("the files of a snapshot"))
	})
}

func TestAddNamesCatchUpBytes(t *testing.T) {
	slow.Test(t)
	synctest.Test(t, func(t *testing.T) {
		c, lead, log := withCutLog(t, func(o *node.Options) {
			j := &journal{ballast: 3 << 20}
			j.pinning = func() error { j.commands = nil; return nil } // the state does not grow
			o.StateMachine = database{j}
			o.Snapshot.CatchUpBytes, o.Snapshot.BytesPerSecond = 256<<10, 256<<10
		})
		defer meanwhile(time.Second, func() {
			_, _ = lead.Apply(t.Context(), make([]byte, 256<<10))
			_, _ = lead.Snapshot(t.Context())
		})()
		_, err := lead.ChangePeers(within(t, time.Minute), node.Add(c.join(2)...))
		require.ErrorIs(t, err, raft.ErrCatchUp)
		require.ErrorContains(t, err, "raise CatchUpBytes")
		require.Equal(t, 1, log.count("raise CatchUpBytes"))
	})
}

// narrow drops large messages without saying so, as a receiver with a lower limit does.
type narrow struct{ sized }

func (n narrow) MaxMessageBytes() int { return n.Transport.MaxMessageBytes() }

func TestEntryAboveTheMessageLimitIsBypassed(t *testing.T) {
	slow.Test(t)
	for _, whose := range []string{"sender", "receiver"} {
		t.Run(whose, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				stores, lowered := boltStores(t), false
				c := newCluster(t, 1, func(o *node.Options) {
					stores(o)
					if !lowered {
						return
					}
					small := sized{o.Transport, 3 << 19}
					o.MaxCommandBytes, o.Transport, o.ElectionTimeout = 1<<20, small, time.Second
					if whose == "receiver" {
						o.Transport = narrow{small}
					}
				})
				_, err := c.leader().Apply(t.Context(), make([]byte, 2<<20))
				require.NoError(t, err)
				c.write(c.leader(), 0, 3)
				c.stop("n1")
				lowered = true
				_, err = c.start("n1").ChangePeers(within(t, time.Minute), node.Add(c.join(2)...))
				require.NoError(t, err)
				require.Len(t, c.converge(), 4)
			})
		})
	}
}
