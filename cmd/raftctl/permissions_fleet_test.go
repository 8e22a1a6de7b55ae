package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/admin"
	"github.com/jraft-go/jraft/autopilot"
	"github.com/jraft-go/jraft/cluster"
	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/internal/operate/remote"
	"github.com/jraft-go/jraft/internal/test/logtest"
	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/logmanager/boltlog"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/snapshot"
	"github.com/jraft-go/jraft/transport"
	"github.com/jraft-go/jraft/typed"
)

// layer is the part of the library that a machine of a [fleet] runs.
type layer string

const (
	onNodes   layer = "node"
	onPilots  layer = "autopilot"
	onHosts   layer = "hosts"
	onCluster layer = "cluster"
)

// machineKind is the kind of state machine that a [fleet] runs.
type machineKind string

const (
	plainKind   machineKind = "plain"
	durableKind machineKind = "durable"
	typedKind   machineKind = "typed"
)

// marks is the state of each group of a [fleet].
type marks struct {
	List []string `codec:",small"`
	// Index is the last entry that a [durableMarks] has applied.
	Index raft.Index
}

// toggle adds a mark, or deletes the mark that follows a minus sign. Repeating a command changes nothing.
func (m *marks) toggle(mark string) {
	if deleted, ok := strings.CutPrefix(mark, "-"); ok {
		m.List = slices.DeleteFunc(slices.Clone(m.List), func(s string) bool { return s == deleted })
	} else if !slices.Contains(m.List, mark) {
		m.List = append(slices.Clip(m.List), mark)
	}
}

var (
	marksApp  = typed.New[marks]()
	writeMark = typed.Command(marksApp, "write", func(m *marks, _ raft.Entry, mark string) (bool, error) {
		m.toggle(mark)
		return true, nil
	})
	readMarks = typed.Query(marksApp, "read", func(m *marks, _ struct{}) ([]string, error) { return slices.Clone(m.List), nil })
)

type plainMarks struct {
	marks
	// database is the file to which each change is written, or empty.
	database string
}

func (p *plainMarks) Apply(e raft.Entry) any {
	p.toggle(string(e.Data))
	if err := p.store(e.Index); err != nil {
		panic(err)
	}
	return nil
}

func (p *plainMarks) store(index raft.Index) error {
	if p.database == "" {
		return nil
	}
	p.Index = index
	text, err := json.Marshal(p.marks)
	return errors.Join(err, os.WriteFile(p.database, text, 0o600))
}

func (p *plainMarks) Snapshot() (fsm.Saver, error) {
	text, err := json.Marshal(p.List)
	return fsm.Bytes(text), err
}

func (p *plainMarks) Restore(r fsm.SnapshotReader) error {
	var list []string
	if err := json.NewDecoder(r).Decode(&list); err != nil {
		return err
	}
	p.List = list
	return p.store(r.Meta().Last.Index)
}

func (p *plainMarks) list() ([]string, error) { return slices.Clone(p.List), nil }

type durableMarks struct{ *plainMarks }

func (d durableMarks) Applied() (raft.Index, error) { return d.Index, nil }

// settings are what an operator has configured on one machine.
type settings struct {
	Layer      layer
	Addr       string
	Peers      []raft.Peer
	Seeds      []string
	Bootstrap  node.BootstrapMode
	FirstIndex raft.Index
	ArchiveAge time.Duration
	Snapshot   node.SnapshotPolicy
	Version    uint32

	Witness, Bolt, InMemory, RememberCommit, Strict bool
	// Existing is the data that the program fills its state machine with before the start.
	Existing []string
}

// running is the process on a machine. It has the fields that its layer needs.
type running struct {
	link    transport.Transport
	stop    func(context.Context) error
	stores  []io.Closer
	node    *node.Node
	pilot   *autopilot.Pilot
	host    *node.Host
	cluster *cluster.Cluster
	admin   http.Handler
}

// fleet is a deployment in virtual time that is operated with raftctl. Its cluster id is shop.
type fleet struct {
	*testing.T
	top     string
	network *transport.Network
	mu      sync.Mutex // guards up against the HTTP server
	up      map[raft.PeerID]*running

	Kind machineKind
	// Compacts makes the members take snapshots after each write, so that they don't keep the whole log.
	Compacts bool
	// Usual has the settings that a further machine gets.
	Usual    settings
	Machines map[raft.PeerID]*settings
	// Want has the acknowledged marks of each group. Oldest has those in the file oldest.backup.
	Want, Oldest map[string][]string
	Written      int
	// Erased is a mark that no file may contain, or empty.
	Erased string
}

func newFleet(t *testing.T, top string) *fleet {
	f := &fleet{T: t, top: top, network: transport.NewNetwork(1), up: map[raft.PeerID]*running{}, Machines: map[raft.PeerID]*settings{}}
	skipSyncs(t, top)
	serveInMemory(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		f.mu.Lock()
		p := f.up[raft.PeerID(strings.TrimSuffix(r.Host, ".invalid"))]
		f.mu.Unlock()
		if p == nil {
			panic(http.ErrAbortHandler)
		}
		http.StripPrefix("/raft", p.admin).ServeHTTP(w, r)
	}))
	t.Cleanup(func() { f.kill(f.ids()...) })
	return f
}

func (f *fleet) ids() []raft.PeerID { return slices.Sorted(maps.Keys(f.up)) }

// disk returns the folder with all files of a machine, and dir returns its data directory.
func (f *fleet) disk(id raft.PeerID) string { return filepath.Join(f.top, string(id)) }
func (f *fleet) dir(id raft.PeerID) string  { return filepath.Join(f.disk(id), "data") }

func (f *fleet) settings(id raft.PeerID) *settings {
	if f.Machines[id] == nil {
		s := f.Usual
		s.Addr = peerOf(id).Addr
		f.Machines[id] = &s
	}
	return f.Machines[id]
}

// configure changes the settings of all machines, also of further ones, from their next start on.
func (f *fleet) configure(change func(*settings)) {
	change(&f.Usual)
	for _, s := range f.Machines {
		change(s)
	}
}

func (f *fleet) stateMachine(id raft.PeerID, group raft.GroupID) fsm.StateMachine {
	if f.Kind == typedKind {
		return marksApp.NewMachine()
	}
	p := &plainMarks{marks: marks{List: f.settings(id).Existing}}
	if f.Kind == plainKind {
		return p
	}
	p.database = f.database(id, group)
	if p.List != nil {
		require.NoError(f, p.store(1))
	} else if text, err := os.ReadFile(p.database); !errors.Is(err, fs.ErrNotExist) {
		require.NoError(f, json.Unmarshal(text, &p.marks))
	}
	return durableMarks{p}
}

func (f *fleet) database(id raft.PeerID, group raft.GroupID) string {
	return filepath.Join(f.disk(id), string(group)+".database")
}

var allowAll = admin.WithAuthorize(func(*http.Request) error { return nil })

func (f *fleet) start(ids ...raft.PeerID) {
	f.Helper()
	for _, id := range ids {
		require.NoError(f, os.MkdirAll(f.disk(id), 0o700))
		s := f.settings(id)
		p := &running{link: f.network.Transport(s.Addr)}
		launch := f.startMember
		if s.Layer == onHosts || s.Layer == onCluster {
			launch = f.startHost
		}
		if err := launch(id, s, p); err != nil {
			require.NoError(f, errors.Join(err, p.link.Close()), "the start of %s", id)
		}
		f.mu.Lock()
		f.up[id] = p
		f.mu.Unlock()
	}
}

func (f *fleet) startMember(id raft.PeerID, s *settings, p *running) (err error) {
	o := node.Options{
		ID: id, Cluster: "shop", Dir: f.dir(id), Transport: p.link, StateMachine: f.stateMachine(id, "default"),
		Peers: s.Peers, Bootstrap: s.Bootstrap, FirstIndex: s.FirstIndex, ArchiveAge: s.ArchiveAge, Snapshot: s.Snapshot,
		Witness: s.Witness, RememberCommit: s.RememberCommit, StrictMembership: s.Strict, Version: s.Version,
		HeartbeatInterval: 300 * time.Millisecond, Logger: logtest.Logger(f),
	}
	if s.Bolt {
		o.Store, err = boltlog.Open(filepath.Join(o.Dir, "raft.db"), boltlog.Options{Cluster: o.Cluster, Peer: id, Logger: o.Logger})
		if err != nil {
			return err
		}
		p.stores = append(p.stores, o.Store)
	}
	if s.InMemory {
		o.Store, err = logmanager.OpenMemory(logmanager.SegmentOptions{Cluster: o.Cluster, Peer: id})
		require.NoError(f, err)
		o.Snapshots, err = snapshot.OpenMemory(snapshot.Options{Cluster: o.Cluster, Group: "default", Peer: id})
		require.NoError(f, err)
		p.stores = append(p.stores, o.Store, o.Snapshots)
	}
	if s.Layer == onNodes {
		if p.node, err = node.Start(o); err == nil {
			p.stop, p.admin = p.node.Stop, admin.Handler(p.node, allowAll)
		}
		return err
	}
	o.Peers = nil
	steering := autopilot.Options{Seeds: s.Seeds, Expect: len(s.Seeds), Admit: autopilot.AdmitAll, DeadAfter: time.Minute}
	if p.pilot, err = autopilot.Launch(context.Background(), o, steering); err == nil {
		p.stop, p.admin = p.pilot.Stop, admin.PilotHandler(p.pilot, allowAll)
	}
	return err
}

func (f *fleet) startHost(id raft.PeerID, s *settings, p *running) (err error) {
	h := node.HostOptions{ID: id, Cluster: "shop", Dir: f.dir(id), Transport: p.link,
		HeartbeatInterval: 300 * time.Millisecond, Logger: logtest.Logger(f)}
	if s.Layer == onCluster {
		p.cluster, err = cluster.Start(context.Background(), h, marksApp, cluster.Options{
			Seeds: s.Seeds, Admit: autopilot.AdmitAll, Bootstrap: s.Bootstrap, DeadAfter: time.Minute,
			Configure: func(_ string, o *node.Options) { o.Snapshot, o.ArchiveAge = s.Snapshot, s.ArchiveAge },
		})
		if err == nil {
			p.stop, p.host, p.admin = p.cluster.Stop, p.cluster.Host(), admin.ClusterHandler(p.cluster, allowAll)
		}
		return err
	}
	if p.host, err = node.NewHost(h); err != nil {
		return err
	}
	start := func(o node.Options) (*node.Node, error) { return f.startReplica(id, p.host, o) }
	deleted := func(group raft.GroupID) error { return os.RemoveAll(f.database(id, group)) }
	p.stop, p.admin = p.host.Stop, admin.HostHandler(p.host, allowAll, admin.WithReplicas(admin.Replicas{Start: start, Deleted: deleted}))
	for group := range p.host.Stored() {
		_, failed := start(node.Options{Group: group})
		err = errors.Join(err, failed)
	}
	return err
}

func (f *fleet) startReplica(id raft.PeerID, host *node.Host, o node.Options) (*node.Node, error) {
	s := f.settings(id)
	o.StateMachine, o.Snapshot, o.ArchiveAge = f.stateMachine(id, o.Group), s.Snapshot, s.ArchiveAge
	return host.Start(o)
}

// kill stops processes without a word to their peers.
func (f *fleet) kill(ids ...raft.PeerID) {
	for _, id := range ids {
		_ = f.up[id].link.Close()
	}
	for _, id := range ids {
		f.mu.Lock()
		p := f.up[id]
		delete(f.up, id)
		f.mu.Unlock()
		_ = p.stop(context.Background()) // nobody learns the errors of a killed process
		for _, store := range p.stores {
			require.NoError(f, store.Close())
		}
	}
}

// wipe kills the processes that run, and deletes all files of their machines.
func (f *fleet) wipe(ids ...raft.PeerID) {
	f.kill(slices.DeleteFunc(slices.Clone(ids), func(id raft.PeerID) bool { return f.up[id] == nil })...)
	for _, id := range ids {
		require.NoError(f, os.RemoveAll(f.disk(id)))
	}
}

func (f *fleet) rollingRestart() {
	f.Helper()
	for _, id := range f.ids() {
		f.kill(id)
		f.start(id)
		f.awaitHealth()
	}
}

// await repeats try for five minutes, until it succeeds.
func (f *fleet) await(try func(context.Context) error) {
	f.Helper()
	for end := time.Now().Add(5 * time.Minute); ; time.Sleep(time.Second) {
		ctx, cancel := context.WithTimeout(f.Context(), 2*time.Minute)
		err := try(ctx)
		cancel()
		if err == nil {
			return
		}
		if time.Now().After(end) {
			require.NoError(f, err)
		}
	}
}

// ctl repeats a command until it succeeds. RAFTCTL_ADDR names the running processes, and ~ stands for the fleet's folder.
func (f *fleet) ctl(command string) (output string) {
	f.Helper()
	var urls []string
	for _, id := range f.ids() {
		urls = append(urls, "http://"+string(id)+".invalid/raft")
	}
	f.Setenv(remote.AddrVariable, strings.Join(urls, ","))
	args := strings.Fields(command)
	for i := range args {
		args[i] = strings.Replace(args[i], "~/", f.top+"/", 1)
	}
	f.await(func(ctx context.Context) error {
		var out bytes.Buffer
		code := run(ctx, args, &out, &out)
		output = out.String()
		if code != 0 {
			return fmt.Errorf("raftctl %s ends with %d:\n%s", command, code, output)
		}
		return nil
	})
	f.Logf("$ raftctl %s\n%s", command, output)
	return output
}

func (f *fleet) awaitHealth() {
	f.Helper()
	f.ctl("members --check --spare 1")
}

// member returns a machine's member of a group outside a cluster, or nil if the machine has no state of that group.
func (f *fleet) member(id raft.PeerID, group string) *node.Node {
	switch p := f.up[id]; {
	case f.settings(id).Witness:
		return nil
	case p.host != nil:
		n, _ := p.host.Group(raft.GroupID(group))
		return n
	case p.pilot != nil:
		return p.pilot.Node()
	default:
		return p.node
	}
}

var errNoReplica = errors.New("the machine has no state of the group")

func (f *fleet) send(ctx context.Context, id raft.PeerID, group, mark string) (err error) {
	switch n := f.member(id, group); {
	case f.up[id].cluster != nil:
		_, err = writeMark.Do(ctx, f.up[id].cluster.Group(group), mark)
	case n == nil:
		err = errNoReplica
	case f.Kind == typedKind:
		_, err = writeMark.Do(ctx, n, mark)
	default:
		_, err = n.Apply(ctx, []byte(mark))
	}
	return err
}

func (f *fleet) read(ctx context.Context, id raft.PeerID, group string) ([]string, error) {
	switch n := f.member(id, group); {
	case f.up[id].cluster != nil:
		return readMarks.Do(ctx, f.up[id].cluster.Group(group), struct{}{})
	case n == nil:
		return nil, errNoReplica
	case f.Kind == typedKind:
		return readMarks.Do(ctx, n, struct{}{})
	default:
		return node.Query(ctx, n, n.StateMachine().(interface{ list() ([]string, error) }).list)
	}
}

// apply sends a command to each group.
func (f *fleet) apply(mark string) {
	f.Helper()
	for _, group := range slices.Sorted(maps.Keys(f.Want)) {
		f.await(func(ctx context.Context) error {
			var all error
			for _, id := range f.ids() {
				ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
				err := f.send(ctx, id, group, mark)
				cancel()
				if err == nil {
					return nil
				}
				all = errors.Join(all, err)
			}
			return all
		})
		m := marks{List: f.Want[group]}
		m.toggle(mark)
		f.Want[group] = m.List
	}
}

// write adds three marks to each group.
func (f *fleet) write() {
	f.Helper()
	for range 3 {
		f.Written++
		f.apply(fmt.Sprint("m", f.Written))
		if f.Compacts {
			f.snapshot()
		}
	}
}

func (f *fleet) snapshot() {
	time.Sleep(time.Second) // the followers apply the command
	ctx, cancel := context.WithTimeout(f.Context(), time.Minute)
	defer cancel()
	for id, p := range f.up {
		groups := []raft.GroupID{"default"}
		if p.host != nil {
			groups = slices.Collect(p.host.Stored())
		}
		for _, group := range groups {
			if n := f.member(id, string(group)); n != nil {
				_, _ = n.Snapshot(ctx) // a member that has no state yet takes none
			}
		}
	}
}

// check requires that the deployment gets healthy, has every acknowledged write, and accepts further writes.
func (f *fleet) check() {
	f.Helper()
	f.awaitHealth()
	for group, want := range f.Want {
		for _, id := range f.ids() {
			f.await(func(ctx context.Context) error {
				got, err := f.read(ctx, id, group)
				// A machine with an autopilot must get its member in time.
				if errors.Is(err, errNoReplica) && f.up[id].pilot == nil {
					return nil
				}
				if err == nil {
					require.ElementsMatch(f, want, got, "the marks of %s on %s", group, id)
				}
				return err
			})
		}
	}
	f.write()
}

// backUp replaces the oldest backup that the manual lets an operator rely on.
func (f *fleet) backUp() {
	f.Helper()
	require.NoError(f, os.RemoveAll(filepath.Join(f.top, "oldest.backup")))
	f.ctl("backup ~/oldest.backup")
	f.Oldest = maps.Clone(f.Want)
}

func (f *fleet) createGroup(name string, voters ...raft.PeerID) {
	f.Helper()
	f.Want[name] = nil
	if f.Usual.Layer == onCluster {
		f.ctl("create-group " + name)
		return
	}
	for _, id := range voters {
		o := node.Options{Group: raft.GroupID(name), Peers: peersOf(voters...), Bootstrap: node.BootstrapIfEmpty}
		_, err := f.startReplica(id, f.up[id].host, o)
		require.NoError(f, err)
	}
}

func peersOf(ids ...raft.PeerID) (peers []raft.Peer) {
	for _, id := range ids {
		peers = append(peers, peerOf(id))
	}
	return peers
}

// found starts a new deployment on empty machines, as the manual says.
func (f *fleet) found(groups []string, ids ...raft.PeerID) {
	f.Helper()
	f.configure(func(s *settings) {
		s.Bootstrap, s.Peers, s.Seeds = node.BootstrapNever, nil, nil
		for _, id := range ids {
			s.Peers = append(s.Peers, peerOf(id))
			s.Seeds = append(s.Seeds, peerOf(id).Addr)
		}
	})
	if f.Usual.Layer == onNodes {
		f.settings(ids[0]).Bootstrap = node.BootstrapIfEmpty
	}
	f.start(ids...)
	f.settings(ids[0]).Bootstrap = node.BootstrapNever
	if f.Usual.Layer == onPilots || f.Usual.Layer == onCluster {
		f.ctl("bootstrap")
	}
	f.Want = map[string][]string{"default": nil}
	if f.hasManyGroups() {
		clear(f.Want)
		for _, group := range groups {
			f.createGroup(group, ids...)
		}
	}
	f.awaitHealth()
}

func (f *fleet) hasManyGroups() bool { return f.Usual.Layer == onHosts || f.Usual.Layer == onCluster }

// requireErased requires that no file contains the erased mark.
func (f *fleet) requireErased() {
	f.Helper()
	if f.Erased == "" {
		return
	}
	require.NoError(f, filepath.WalkDir(f.top, func(path string, _ fs.DirEntry, _ error) error {
		// A running member may delete a file meanwhile.
		if content, _ := os.ReadFile(path); bytes.Contains(content, []byte(f.Erased)) {
			f.Errorf("%s contains the erased record", path)
		}
		return nil
	}))
}
