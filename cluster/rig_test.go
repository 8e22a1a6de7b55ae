package cluster

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/autopilot"
	"github.com/jraft-go/jraft/internal/operate/directory"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
	"github.com/jraft-go/jraft/typed"
)

// tally is the application of the tests.
type tally struct {
	Sum   int
	Due   time.Time // this and Rings are for [acting]
	Rings typed.Log[int]
	Marks typed.Map[int, bool]
	Pairs typed.Map[int, struct{ A, B int }]
}

var (
	tallyApp = typed.New[tally]()
	tallyAdd = typed.Command(tallyApp, "add", func(s *tally, _ raft.Entry, n int) (int, error) {
		s.Sum += n
		return s.Sum, nil
	})
	tallySum = typed.Query(tallyApp, "sum", func(s *tally, _ struct{}) (int, error) {
		return s.Sum, nil
	})
)

// rig is a cluster in memory, for a test in a bubble. Its processes are n1, n2 and so on, in the
// zones z1, z2, z3, z1 and so on. The first three are the seeds. JRAFT_LOG=1 shows their logs.
type rig struct {
	t      *testing.T
	net    *transport.Network
	adjust []func(*node.HostOptions, *Options)
	app    *typed.App[tally] // of the processes that start from now on; nil: tallyApp
	dirs   map[raft.PeerID]string
	up     map[raft.PeerID]*Cluster
	disk   folderDisk
}

// newRig starts n processes, and returns when all have joined.
func newRig(t *testing.T, n int, adjust ...func(*node.HostOptions, *Options)) *rig {
	r := newEmptyRig(t, adjust...)
	r.join(n)
	return r
}

func newEmptyRig(t *testing.T, adjust ...func(*node.HostOptions, *Options)) *rig {
	r := &rig{
		t: t, net: transport.NewNetwork(1), adjust: adjust,
		dirs: map[raft.PeerID]string{}, up: map[raft.PeerID]*Cluster{},
	}
	t.TempDir() // so that the directories are removed after the processes have stopped
	t.Cleanup(func() { r.stop(r.ids()...) })
	return r
}

// join starts the first n processes, and returns when all have joined.
func (r *rig) join(n int) {
	for i := range n {
		r.start(raft.PeerID(fmt.Sprint("n", i+1)))
	}
	r.eventually("all processes have joined", func() bool {
		return !slices.ContainsFunc(r.ids(), func(id raft.PeerID) bool {
			return len(r.state(id).Processes()) < n
		})
	})
}

func rigAddr(id raft.PeerID) string { return string(id) + ":1" }

// start starts a process, with the data that it had before.
func (r *rig) start(id raft.PeerID) *Cluster {
	r.t.Helper()
	if r.dirs[id] == "" {
		r.dirs[id] = r.t.TempDir()
	}
	var number int
	_, err := fmt.Sscanf(string(id), "n%d", &number)
	require.NoError(r.t, err)
	h := node.HostOptions{ID: id, Dir: r.dirs[id], Logger: slog.New(slog.DiscardHandler)}
	if os.Getenv("JRAFT_LOG") != "" {
		h.Logger = slog.New(slog.NewTextHandler(r.t.Output(), nil))
	}
	o := Options{
		Seeds: []string{"n1:1", "n2:1", "n3:1"}, Admit: autopilot.AdmitAll,
		Zone: fmt.Sprint("z", (number-1)%3+1),
	}
	for _, f := range r.adjust {
		f(&h, &o)
	}
	if *onDisk {
		r.disk.addTo(&o)
	}
	if h.Transport == nil {
		h.Transport = r.net.Transport(rigAddr(id))
	}
	o.Bootstrap = cmp.Or(o.Bootstrap, node.BootstrapIfEmpty) // a wrapper may hide that the transport is in memory
	c, err := Start(r.t.Context(), h, cmp.Or(r.app, tallyApp), o)
	require.NoError(r.t, err)
	r.up[id] = c
	return c
}

// stop stops processes gracefully.
func (r *rig) stop(ids ...raft.PeerID) {
	for _, id := range ids {
		c := r.up[id]
		require.NoError(r.t, c.Stop(context.Background()))
		_ = c.hostOpts.Transport.Close() // kill has closed it already
		delete(r.up, id)
	}
}

// kill ends processes at once, and without a word to the others.
func (r *rig) kill(ids ...raft.PeerID) {
	for _, id := range ids {
		require.NoError(r.t, r.up[id].hostOpts.Transport.Close())
	}
	r.stop(ids...)
}

// wipe gives a process that is down an empty disk.
func (r *rig) wipe(id raft.PeerID) { delete(r.dirs, id) }

// ids returns the processes that are up.
func (r *rig) ids() (ids []raft.PeerID) {
	for id := range r.up {
		ids = append(ids, id)
	}
	slices.Sort(ids)
	return ids
}

// minute returns a context that ends after a minute.
func (r *rig) minute() context.Context { return r.within(time.Minute) }

func (r *rig) within(d time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(r.t.Context(), d)
	r.t.Cleanup(cancel)
	return ctx
}

// eventually waits for up to two minutes.
func (r *rig) eventually(what string, holds func() bool) {
	r.t.Helper()
	for end := time.Now().Add(2 * time.Minute); !holds(); time.Sleep(100 * time.Millisecond) {
		require.True(r.t, time.Now().Before(end), "waited in vain until %s", what)
	}
}

// state returns a process's copy of the directory.
func (r *rig) state(id raft.PeerID) *directory.State {
	var image []byte
	r.up[id].dir.read(func(s *directory.State) { image = s.Image().Encode() })
	s, err := directory.DecodeState(image)
	require.NoError(r.t, err)
	return s
}

// leader returns the process that leads the directory.
func (r *rig) leader() (leader *Cluster) {
	r.t.Helper()
	r.eventually("the directory has a leader", func() bool {
		for _, c := range r.up {
			if n := c.pilot.Node(); n != nil && n.Status().Role == node.Leader {
				leader = c
			}
		}
		return leader != nil
	})
	return leader
}

// holders returns the processes that are up, and store a replica of a Raft group.
func (r *rig) holders(g raft.GroupID) []raft.PeerID {
	return slices.DeleteFunc(r.ids(), func(id raft.PeerID) bool {
		return !slices.Contains(slices.Collect(r.up[id].host.Stored()), g)
	})
}

// replica returns a running replica of a group.
func (r *rig) replica(name string) (n *node.Node) {
	r.t.Helper()
	r.eventually("a replica of "+name+" runs", func() bool {
		return slices.ContainsFunc(r.ids(), func(id raft.PeerID) (ok bool) {
			n, ok = r.up[id].host.Group(r.up[id].dir.group(name).ID)
			return ok
		})
	})
	return n
}
