package node_test

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/snapshot"
	"github.com/jraft-go/jraft/transport"
)

const (
	// A member warns after stallAfter without a byte, and may notice that up to stallSlack later.
	stallAfter, stallSlack = 3 * time.Minute, 25 * time.Second
	noByte                 = "has read or written no byte"
)

// stallWarnings returns the texts of the member's warnings no-snapshot, which must never be a problem.
func stallWarnings(t *testing.T, n *node.Node) (texts []string) {
	h := n.Health()
	for _, f := range h.Problems {
		require.NotEqual(t, "no-snapshot", f.Kind)
	}
	for _, f := range h.Warnings {
		if f.Kind == "no-snapshot" {
			texts = append(texts, f.Text)
		}
	}
	return texts
}

// stutter makes one kind of work pause between its bytes.
type stutter struct {
	mu     sync.Mutex
	pauses []time.Duration
	// since is when the present pause began, or zero.
	since time.Time
}

func (s *stutter) pause() {
	s.mu.Lock()
	if len(s.pauses) == 0 {
		s.mu.Unlock()
		return
	}
	d := s.pauses[0]
	s.since = time.Now()
	s.mu.Unlock()
	time.Sleep(d)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.pauses, s.since = s.pauses[1:], time.Time{}
}

// state returns how long the present pause has lasted, and whether all pauses are over.
func (s *stutter) state() (paused time.Duration, isOver bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.since.IsZero() {
		paused = time.Since(s.since)
	}
	return paused, len(s.pauses) == 0
}

// stutteringStore is a snapshot store whose disk pauses before the chunks of an install.
type stutteringStore struct {
	snapshot.Store
	*stutter
}

func (s stutteringStore) Install(meta raft.SnapshotMeta) (snapshot.Installation, error) {
	in, err := s.Store.Install(meta)
	return &stutteringInstallation{Installation: in, stutter: s.stutter}, err
}

type stutteringInstallation struct {
	snapshot.Installation
	*stutter
}

func (in *stutteringInstallation) HandleReply(request, reply []byte) error {
	in.pause()
	return in.Installation.HandleReply(request, reply)
}

// A member's save, restore and install pause between their bytes, sometimes briefly and sometimes for long. The member must warn
// exactly while a pause has lasted for minutes.
func TestNoProgressUnderFaults(t *testing.T) {
	slow.Test(t)
	forSeeds(t, 3, func(t *testing.T, rng *rand.Rand) {
		const pauses = 4
		stutters := map[string]*stutter{"saving": {}, "loading": {}, "installing": {}}
		lines, victim := &logBuffer{}, raft.PeerID("n3")
		c := newCluster(t, 3, func(o *node.Options) {
			snapshotsOnRequest(o)
			o.ElectionTimeout, o.Snapshot.Keep = 5*time.Second, 1
			o.Peers = slices.Clone(o.Peers)
			o.Peers[2].Priority = raft.NeverLeader
			own := map[string]*stutter{"saving": {}, "loading": {}, "installing": {}}
			if o.ID == victim {
				own, o.Logger = stutters, slog.New(slog.NewTextHandler(lines, nil))
			}
			store, err := snapshot.OpenMemory(snapshot.Options{Cluster: o.Cluster, Group: "default", Peer: o.ID})
			require.NoError(t, err)
			o.Store, o.Snapshots = &memoryStore{}, stutteringStore{store, own["installing"]}
			o.StateMachine = &journal{
				ballast: pauses << 20,
				saving: func(_ context.Context, w fsm.SnapshotWriter) (err error) {
					for i := 0; i < pauses && err == nil; i++ {
						own["saving"].pause()
						_, err = w.Write([]byte{0})
					}
					return err
				},
				restoring: func(r fsm.SnapshotReader) (err error) {
					for i := 0; i < pauses && err == nil; i++ {
						own["loading"].pause()
						_, err = io.ReadFull(r, []byte{0})
					}
					return err
				},
			}
		})
		n, works := c.nodes[victim], []string{"saving", "loading", "installing"}
		for round, i := range rng.Perm(len(works)) {
			work, s := works[i], stutters[works[i]]
			// The short pauses add up to more than the limit.
			plan := []time.Duration{4 * time.Minute, 2 * time.Minute, 2 * time.Minute, 0}
			for i := range plan {
				plan[i] += time.Duration(rng.Int64N(int64(30 * time.Second)))
			}
			rng.Shuffle(len(plan)-1, func(i, j int) { plan[i], plan[j] = plan[j], plan[i] })
			if work == "installing" {
				plan = slices.Insert(plan[:pauses-1], 0, 0) // the manifest has none of the snapshot's bytes
			}
			s.mu.Lock()
			s.pauses = plan
			s.mu.Unlock()

			lead := c.leader()
			if work == "saving" {
				c.write(lead, 10*round, 10*round+5)
				c.converge()
				go n.Snapshot(t.Context())
			} else {
				c.net.Partition([]string{peerNamed(victim).Addr})
				time.Sleep(time.Minute)
				c.write(lead, 10*round, 10*round+5)
				c.snapshot(lead)
				c.net.Heal()
			}

			for limit := time.Now().Add(time.Hour); ; time.Sleep(time.Duration(rng.Int64N(int64(20 * time.Second)))) {
				paused, isOver := s.state()
				warnings := stallWarnings(t, n)
				if paused >= stallAfter+stallSlack {
					require.Len(t, warnings, 1, "%s has paused for %v", work, paused)
					require.True(t, strings.HasPrefix(warnings[0], work), warnings[0])
				} else if paused > time.Second && paused < stallAfter-time.Second {
					require.Empty(t, warnings, "%s has paused for %v", work, paused)
				}
				if work == "saving" {
					require.Empty(t, n.Health().Problems)
				}
				if isOver {
					break
				}
				require.True(t, time.Now().Before(limit), "%s does not end", work)
			}
			time.Sleep(stallAfter + stallSlack)
			c.converge()
			require.Empty(t, stallWarnings(t, n), "%s has ended", work)
			require.Equal(t, round+1, lines.count(noByte))
			require.Equal(t, round+1, lines.count("makes progress again")+lines.count("installing a snapshot has ended"))
		}
	})
}

func TestInstallFromASilentSourceIsReported(t *testing.T) {
	slow.Test(t)
	synctest.Test(t, func(t *testing.T) {
		c, _, id := withStoppedFollower(t, nil)
		var isSilent atomic.Bool
		isSilent.Store(true)
		n, _ := c.startWithCarrier(id, func(ctx context.Context, begun int64) {
			for begun > 2 && isSilent.Load() && ctx.Err() == nil {
				time.Sleep(time.Second)
			}
		})

		time.Sleep(stallAfter + stallSlack)
		require.Contains(t, strings.Join(stallWarnings(t, n), ""), "installing a snapshot "+noByte)

		isSilent.Store(false)
		c.converge()
		synctest.Wait() // the install ends just after the member has applied its snapshot
		require.Empty(t, stallWarnings(t, n))
	})
}

// throttledSource is a transport whose peers refuse all chunks, as a source does whose rate limit other members use up.
type throttledSource struct{ transport.Transport }

func (throttledSource) Call(context.Context, string, *transport.Request) ([]byte, error) {
	return nil, fmt.Errorf("%w: snapshots: %v: the limit of bytes per second is reached", transport.ErrServe, raft.ErrBusy)
}

func TestWaitForTheSourcesRateLimitIsNoStall(t *testing.T) {
	slow.Test(t)
	synctest.Test(t, func(t *testing.T) {
		c, _, id := withStoppedFollower(t, nil)
		usual := c.change
		c.change = func(o *node.Options) { usual(o); o.Transport = throttledSource{o.Transport} }
		n := c.start(id)

		time.Sleep(stallAfter + stallSlack)

		require.Contains(t, fmt.Sprint(n.Health().Problems), "copies a snapshot: 0 of")
		require.Empty(t, stallWarnings(t, n))
	})
}

// ownWriter is the writer of a store whose bytes a member can't count.
type ownWriter struct{ snapshot.Writer }

type ownWriterStore struct{ snapshot.Store }

func (s ownWriterStore) Create(meta raft.SnapshotMeta) (snapshot.Writer, error) {
	w, err := s.Store.Create(meta)
	return ownWriter{w}, err
}

func TestSaveIntoOwnStoreIsReportedLater(t *testing.T) {
	slow.Test(t)
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, func(o *node.Options) {
			store, err := snapshot.OpenMemory(snapshot.Options{Cluster: o.Cluster, Group: "default", Peer: o.ID})
			require.NoError(t, err)
			o.ElectionTimeout, o.Snapshots = 3*time.Second, ownWriterStore{store}
			o.StateMachine = &journal{saving: func(ctx context.Context, w fsm.SnapshotWriter) error {
				_ = w.(ownWriter) // a Saver may rely on that type
				<-ctx.Done()
				return ctx.Err()
			}}
		})
		n := c.leader()
		go n.Snapshot(t.Context())

		time.Sleep(14 * time.Minute)
		require.Empty(t, stallWarnings(t, n))

		time.Sleep(2 * time.Minute)
		require.Contains(t, strings.Join(stallWarnings(t, n), ""), "saving a snapshot has not ended for 16m")
	})
}

func TestHostReportsTheHungSaveOfAnIdleGroup(t *testing.T) {
	slow.Test(t)
	synctest.Test(t, func(t *testing.T) {
		self, lines, thaw := peerNamed("n1"), &logBuffer{}, make(chan struct{})
		link := transport.NewNetwork(1).Transport(self.Addr)
		defer link.Close()
		h, err := node.NewHost(node.HostOptions{ID: self.ID, Dir: t.TempDir(), Transport: link, Logger: slog.New(slog.NewTextHandler(lines, nil))})
		require.NoError(t, err)
		defer h.Stop(context.Background())
		endHang := sync.OnceFunc(func() { close(thaw) })
		defer endHang()
		n, err := h.Start(node.Options{
			Group: "g", Peers: []raft.Peer{self}, Bootstrap: node.BootstrapIfEmpty,
			StateMachine: &journal{saving: func(context.Context, fsm.SnapshotWriter) error { <-thaw; return nil }},
		})
		require.NoError(t, err)
		_, err = n.Apply(within(t, time.Minute), []byte("a"))
		require.NoError(t, err)
		go n.Snapshot(t.Context())

		time.Sleep(stallAfter + stallSlack)

		require.Equal(t, 1, lines.count("saving a snapshot "+noByte), "nobody has asked for the health")
		require.Empty(t, h.Health().Problems)
		require.Len(t, h.Health().Warnings, 1)
		endHang()
		require.Eventually(t, func() bool { return len(h.Health().Warnings) == 0 }, time.Second, time.Millisecond)
	})
}
