package ownership

import (
	"bytes"
	"context"
	"errors"
	"io"
	"iter"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/logtest"
	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/logmanager/boltlog"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/snapshot"
	"github.com/jraft-go/jraft/transport"
)

// group is a group of counters whose program overwrites all that it can.
type group struct {
	*owner
	t       *testing.T
	dir     string
	network *transport.Network
	members map[raft.PeerID]*member
	// total is how many commands the state must have.
	total int64
}

type member struct {
	*node.Node
	closers []io.Closer
}

func newGroup(t *testing.T, o *owner) *group {
	g := &group{owner: o, t: t, dir: t.TempDir(), network: transport.NewNetwork(1), members: map[raft.PeerID]*member{}}
	t.Cleanup(g.stopAll)
	return g
}

func peers(ids ...raft.PeerID) (list []raft.Peer) {
	for _, id := range ids {
		list = append(list, raft.Peer{ID: id, Addr: string(id) + ":1"})
	}
	return list
}

// options returns the options of a member with the default stores, and without a transport.
func (g *group) options(id raft.PeerID, voters ...raft.PeerID) node.Options {
	return node.Options{
		ID: id, Dir: filepath.Join(g.dir, string(id)), Peers: peers(voters...), Bootstrap: node.BootstrapIfEmpty,
		StateMachine: &counter{owner: g.owner}, Labels: map[string]string{"name": string(id)},
		Snapshot: node.SnapshotPolicy{TrailingEntries: -1, Keep: 1}, Logger: logtest.Logger(g.t),
	}
}

// start gives the member stores and a transport of the program's own, and keeps asking it for its status.
func (g *group) start(o node.Options) *node.Node {
	log, err := logmanager.OpenDir(filepath.Join(o.Dir, "log"), logmanager.SegmentOptions{Peer: o.ID})
	require.NoError(g.t, err)
	snapshots, err := snapshot.OpenDir(filepath.Join(o.Dir, "snapshot"), snapshot.Options{Peer: o.ID, Group: "default", Keep: 1})
	require.NoError(g.t, err)
	link := g.network.Transport(peers(o.ID)[0].Addr)
	o.Store, o.Snapshots, o.Transport = ownLog{log, g.owner}, ownSnapshots{snapshots, g.owner}, ownTransport{link, g.owner}
	n, err := node.Start(o)
	require.NoError(g.t, err)
	g.members[o.ID] = &member{n, []io.Closer{log, snapshots, link}}
	g.take("node.Start", o.Peers, o.Learners, o.Labels)
	g.watch(g.t, n)
	return n
}

// watch overwrites the member's events, and again and again its status.
func (o *owner) watch(t *testing.T, n *node.Node) {
	for range 2 {
		go func() {
			for e := range n.Events(t.Context()) {
				o.take("node.Node.Events", e)
			}
		}()
	}
	poll(t, n.Done(), func() {
		o.take("node.Node.Status", n.Status())
		o.take("node.Node.Health", n.Health())
	})
}

func (g *group) stopAll() {
	for id, m := range g.members {
		err := errors.Join(m.Err(), m.Stop(context.Background()))
		for _, c := range m.closers {
			err = errors.Join(err, c.Close())
		}
		if err != nil {
			g.t.Errorf("%s: %v", id, err)
		}
	}
	clear(g.members)
}

// check applies a command on each member, and requires that all members have all commands, and are healthy.
func (g *group) check(after string) {
	g.t.Helper()
	for id, m := range g.members {
		_, err := m.Apply(inMinute(g.t), []byte("add"))
		require.NoError(g.t, err, "%s after %s", id, after)
		g.total++
	}
	time.Sleep(3 * time.Second)
	for id, m := range g.members {
		require.Equal(g.t, g.total, m.StateMachine().(*counter).total.Load(), "%s after %s", id, after)
		require.Empty(g.t, m.Health().Problems, "%s after %s", id, after)
		conf := m.Status().Configuration
		require.Len(g.t, conf.Members(), len(g.members), "%s after %s", id, after)
		require.Equal(g.t, map[string]string{"name": string(id)}, conf.Description(id).Labels, "after %s", after)
	}
}

func useGroup(t *testing.T, o *owner) {
	g := newGroup(t, o)
	start := func(id raft.PeerID) *node.Node {
		options := g.options(id, "a", "b", "c")
		options.Learners = peers("d")
		return g.start(options)
	}
	a, b := start("a"), start("b")
	time.Sleep(time.Second) // the first election awaits the third voter
	start("c")
	start("d")
	g.check("the start")

	for _, m := range g.members {
		g.useCalls(m.Node)
	}
	g.check("calls")

	var backup bytes.Buffer
	meta, err := b.Backup(inMinute(t), &backup)
	require.NoError(t, err)
	o.take("node.Node.Backup", meta)
	require.NoError(t, a.Restore(inMinute(t), bytes.NewReader(backup.Bytes())))
	g.check("a restore")

	for _, m := range g.members {
		_, err := m.Snapshot(inMinute(t))
		require.NoError(t, err)
		g.network.SetLink(peers(m.Status().ID)[0].Addr, "e:1", transport.Link{DelayMin: pollInterval, DelayMax: pollInterval})
	}
	start("e")
	change := func(name string, c node.Change, arguments ...any) {
		o.take(name, arguments...)
		for _, m := range []*node.Node{a, b} { // the second call changes nothing
			conf, err := m.ChangePeers(inMinute(t), c)
			require.NoError(t, err, name)
			o.take("node.Node.ChangePeers", conf)
		}
	}
	list := peers("e")
	change("node.Add", node.Add(list...), list)
	require.Positive(t, g.members["e"].Status().Snapshot.Last.Index, "the new member must have installed a snapshot")
	ids := []raft.PeerID{"e"}
	change("node.Demote", node.Demote(ids...), ids)
	ids = []raft.PeerID{"d"}
	change("node.Promote", node.Promote(ids...), ids)
	ids = []raft.PeerID{"e"}
	change("node.Remove", node.Remove(ids...), ids)
	list = peers("e")
	change("node.AddLearner", node.AddLearner(list...), list)
	list, learners := peers("a", "b", "c"), peers("d", "e")
	change("node.Replace", node.Replace(list, learners), list, learners)
	g.check("changes of the members")

	g.stopAll()
	for _, id := range []raft.PeerID{"a", "b", "c", "d", "e"} {
		start(id)
	}
	g.check("a restart")

	g.stopAll()
	g.useDirectory("a", backup.Bytes())
}

// useCalls makes the calls that leave the members as they are.
func (g *group) useCalls(n *node.Node) {
	t, ctx := g.t, inMinute(g.t)
	ctx = node.WithTrace(ctx, func(_ context.Context, c node.Call) { g.take("node.WithTrace", c.Phases) })
	for range 2 {
		_, err := n.Apply(ctx, []byte("add"))
		require.NoError(t, err)
		g.total++
		session, err := n.NewSession(ctx)
		require.NoError(t, err)
		for range 2 {
			command := []byte("add")
			session.Submit(ctx, command, nil)
			clear(command) // the session has not sent the second command yet, or may send it again
			g.total++
		}
		require.NoError(t, session.Close(ctx))
		_, err = n.Apply(ctx, nil, node.Once("no session of 16", 1))
		require.Error(t, err)
		g.take("errors", err)

		for name, log := range map[string]func(context.Context, raft.Index) iter.Seq2[raft.Entry, error]{
			"node.Node.ReadLog": n.ReadLog, "node.Node.FollowLog": n.FollowLog,
		} {
			for e, err := range log(ctx, n.Status().Snapshot.Last.Index+1) {
				require.NoError(t, err)
				require.Equal(t, "add", string(e.Data))
				clear(e.Data) // a reader of the log owns even the data
				g.take(name, &e)
				break
			}
		}
		meta, err := n.Snapshot(ctx)
		require.NoError(t, err)
		g.take("node.Node.Snapshot", meta)
		meta, err = n.BackupDiverged(ctx, io.Discard)
		require.NoError(t, err)
		g.take("node.Node.BackupDiverged", meta)
		verification, err := n.Verify(ctx)
		require.NoError(t, err)
		g.take("node.Node.Verify", verification)
		g.take("node.Node.Metrics", n.Metrics())
		hints := peers("a", "b", "c", "d")
		g.take("node.Node.Locate", n.Locate(hints), hints)
		voters := peers(n.Status().ID)
		err = n.ResetPeers(ctx, voters, node.DryRun())
		require.Error(t, err)
		g.take("node.Node.ResetPeers", voters, err)
	}
}

// useDirectory makes the calls for a member that does not run.
func (g *group) useDirectory(id raft.PeerID, backup []byte) {
	o := g.options(id, id)
	for range 2 {
		meta, err := node.Export(o, io.Discard)
		require.NoError(g.t, err)
		g.take("node.Export", meta)
	}
	voters := peers(id)
	conf, err := node.Recover(o.Dir, voters)
	require.NoError(g.t, err)
	g.take("node.Recover", conf, voters)
	g.start(o)
	g.check("a recovery")
	g.stopAll()

	o = g.options("copy", "copy")
	meta, err := node.Import(o, bytes.NewReader(backup))
	require.NoError(g.t, err)
	g.take("node.Import", meta, o.Peers)
	n := g.start(g.options("copy"))
	g.total = n.StateMachine().(*counter).total.Load()
	require.Positive(g.t, g.total)
	g.check("an import")
}

// useFirstIndex begins a group with a snapshot, which the store gets from the member's options.
func useFirstIndex(t *testing.T, o *owner) {
	g := newGroup(t, o)
	options := g.options("a", "a")
	options.FirstIndex = 100
	g.start(options)
	g.check("the start")
}

// useStores calls the library's stores directly, as a wrapper does.
func useStores(t *testing.T, o *owner) {
	segments, err := logmanager.OpenDir(t.TempDir(), logmanager.SegmentOptions{Peer: "a"})
	require.NoError(t, err)
	bolt, err := boltlog.Open(filepath.Join(t.TempDir(), "log.db"), boltlog.Options{Peer: "a"})
	require.NoError(t, err)
	conf := raft.Configuration{Index: 1, Voters: peers("a")}
	for name, log := range map[string]logmanager.Store{"logmanager.Segments": segments, "boltlog.Store": bolt} {
		defer log.Close()
		entry, _ := raft.MakeEntry(nil, 1, 1, raft.EntryConfiguration, raft.EncodeConfiguration(conf))
		batch := []logmanager.Write{{Seq: 1, Group: "g", HardState: &raft.HardState{Term: 1}, Entries: []raft.Entry{entry}}}
		require.NoError(t, log.Write(batch))
		o.take(name+".Write", batch)
		for range 2 {
			stored, err := log.Load("g")
			require.NoError(t, err)
			o.take(name+".Load", stored)
			entries, err := log.Read("g", 1, 1, 1, nil)
			require.NoError(t, err)
			o.take(name+".Read", entries)
			o.take("logmanager.Segments.Groups", segments.Groups())
		}
	}

	files, err := snapshot.OpenMemory(snapshot.Options{Group: "g", Peer: "a"})
	require.NoError(t, err)
	defer files.Close()
	last := raft.LogID{Term: 1, Index: 1}
	meta := raft.SnapshotMeta{Last: last, Configuration: conf.Clone()}
	w, err := files.Create(meta)
	require.NoError(t, err)
	o.take("snapshot.Files.Create", meta)
	meta, err = w.Commit()
	require.NoError(t, err)
	o.take("snapshot.Writer.Commit", meta)
	r, err := files.Open(last)
	require.NoError(t, err)
	defer r.Close()
	for range 2 {
		meta, _ = files.Newest()
		o.take("snapshot.Files.Newest", meta)
		o.take("snapshot.Files.All", files.All())
		o.take("snapshot.Files.Problems", files.Problems())
		o.take("snapshot.Reader.Meta", r.Meta())
		o.take("snapshot.Reader.Files", r.Files())
	}
}
