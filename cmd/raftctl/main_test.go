package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/admin"
	"github.com/jraft-go/jraft/cmd/raftctl/internal/cli"
	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/internal/operate/remote"
	"github.com/jraft-go/jraft/internal/test/launch"
	"github.com/jraft-go/jraft/internal/test/logtest"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// text is a state machine whose state is all commands.
type text struct{ bytes.Buffer }

func (t *text) Apply(e raft.Entry) any {
	t.Write(e.Data)
	return nil
}

func (t *text) Snapshot() (fsm.Saver, error) { return fsm.Bytes(bytes.Clone(t.Bytes())), nil }

func (t *text) Restore(r fsm.SnapshotReader) error {
	t.Reset()
	_, err := t.ReadFrom(r)
	return err
}

// group has members with real directories and HTTP servers.
type group struct {
	*testing.T
	network *transport.Network
	top     string
	nodes   map[raft.PeerID]*node.Node
	states  map[raft.PeerID]*text
	urls    map[raft.PeerID]string
	change  func(*node.Options) // nil: nothing
}

func peerOf(id raft.PeerID) raft.Peer { return raft.Peer{ID: id, Addr: string(id) + ":7000"} }

// newGroup starts members that are the first voters of a group.
func newGroup(t *testing.T, ids ...raft.PeerID) *group {
	return newGroupWith(t, nil, ids...)
}

// newGroupWith does the same, after a change of the options of each member.
func newGroupWith(t *testing.T, change func(*node.Options), ids ...raft.PeerID) *group {
	g := &group{T: t, change: change, network: transport.NewNetwork(1), top: t.TempDir(),
		nodes: map[raft.PeerID]*node.Node{}, states: map[raft.PeerID]*text{},
		urls: map[raft.PeerID]string{}}
	var first []raft.Peer
	for _, id := range ids {
		first = append(first, peerOf(id))
	}
	for _, id := range ids {
		g.start(id, first...)
	}
	return g
}

// withoutElections is for a group that begins with one voter, and whose leader must change only on request. Its
// timeouts are longer than any pause of a busy machine.
func withoutElections(o *node.Options) {
	o.ElectionTimeout, o.SuspicionTimeout, o.HeartbeatInterval = time.Minute, time.Minute, 30*time.Millisecond
	if len(o.Peers) > 0 {
		o.Bootstrap = node.BootstrapIfEmpty // the default would first wait for an election timeout
	}
}

func (g *group) dir(id raft.PeerID) string { return filepath.Join(g.top, string(id)) }

func (g *group) start(id raft.PeerID, first ...raft.Peer) {
	g.Helper()
	state := &text{}
	o := node.Options{
		ID: id, Dir: g.dir(id), Peers: first, StateMachine: state,
		Transport: g.network.Transport(peerOf(id).Addr), ElectionTimeout: 300 * time.Millisecond,
		Logger: logtest.Logger(g),
	}
	if g.change != nil {
		g.change(&o)
	}
	n, err := node.Start(o)
	require.NoError(g, err)
	everybody := admin.WithAuthorize(func(*http.Request) error { return nil })
	server := httptest.NewServer(http.StripPrefix("/raft", admin.Handler(n, everybody)))
	g.nodes[id], g.states[id], g.urls[id] = n, state, server.URL+"/raft"
	g.Cleanup(func() {
		server.Close()
		g.stop(id)
	})
}

func (g *group) stop(id raft.PeerID) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	_ = g.nodes[id].Stop(ctx) // a member without a quorum can't hand over
	// On a busy machine the member may still be writing to its directory.
	ctx, cancel = context.WithTimeout(context.Background(), launch.Patience)
	defer cancel()
	_ = g.nodes[id].Stop(ctx)
}

func (g *group) apply(id raft.PeerID, commands ...string) {
	g.Helper()
	g.state(id) // a command that is forwarded to a stopped leader has an unknown outcome
	for _, c := range commands {
		ctx, cancel := context.WithTimeout(g.Context(), launch.Patience)
		_, err := g.nodes[id].Apply(ctx, []byte(c))
		cancel()
		require.NoError(g, err)
	}
}

// state returns what the group has applied, as the member sees it.
func (g *group) state(id raft.PeerID) string {
	g.Helper()
	ctx, cancel := context.WithTimeout(g.Context(), launch.Patience)
	defer cancel()
	s, err := node.Query(ctx, g.nodes[id], func() (string, error) {
		return g.states[id].String(), nil
	})
	require.NoError(g, err, g.nodes[id].Status())
	return s
}

// ctl runs raftctl and returns its output, with the messages for people.
func ctl(t *testing.T, code int, args ...string) string {
	t.Helper()
	var out bytes.Buffer
	require.Equal(t, code, run(t.Context(), args, &out, &out), "%s\n%s", args, &out)
	return out.String()
}

// ctlJSON does the same with JSON.
func ctlJSON(t *testing.T, code int, args ...string) (v any) {
	t.Helper()
	out := ctl(t, code, append(args, "--json")...)
	require.NoError(t, json.NewDecoder(strings.NewReader(out)).Decode(&v), out)
	return v
}

func TestWrongUsage(t *testing.T) {
	t.Setenv(remote.AddrVariable, "")
	require.Contains(t, ctl(t, cli.ExitUsage, "nonsense"), "unknown command")
	require.Contains(t, ctl(t, cli.ExitUsage, "add"), "requires at least 1 arg")
	require.Contains(t, ctl(t, cli.ExitUsage, "members", "--nonsense"), "unknown flag")
	require.Contains(t, ctl(t, cli.ExitFailed, "members"), "set RAFTCTL_ADDR")
	require.Contains(t, ctl(t, 0, "--help"), "Exit codes:")
	require.Equal(t, "no", ctlJSON(t, cli.ExitFailed, "members").(map[string]any)["changed"])
}

func TestOperateRunningMembers(t *testing.T) {
	g := newGroupWith(t, withoutElections, "n1")
	g.apply("n1", "a")
	// The first address does not answer, and the next one does.
	t.Setenv(remote.AddrVariable, "127.0.0.1:1,"+strings.TrimPrefix(g.urls["n1"], "http://"))
	g.start("n2")
	g.start("n3")

	require.Contains(t, ctl(t, 0, "add", "n2=n2:7000"), "n1 (voter), n2 (voter)")
	require.Contains(t, ctl(t, 0, "add", "n3=n3:7000", "--learner"), "n3 (learner)")
	require.Contains(t, ctl(t, 0, "promote", "n3"), "n3 (voter)")
	require.Contains(t, ctl(t, 0, "transfer", "n2"), "The leader is n2")

	require.EventuallyWithT(t, func(c *assert.CollectT) { // the members learn of the new term after the answer
		var out strings.Builder
		require.Zero(c, run(t.Context(), []string{"members", "-a", g.urls["n1"], "-a", g.urls["n2"]}, &out, &out))
		require.Regexp(c, `(?m)^group default, leader n2, term \d+$`, out.String())
		require.Regexp(c, `(?m)^n1 +n1:7000 +follower `, out.String())
		require.Regexp(c, `(?m)^n2 +n2:7000 +leader `, out.String())
		require.Regexp(c, `(?m)^n3 +n3:7000 +voter +- +\d+ +- +\d+ +0 +\S+$`, out.String())
	}, launch.Patience, time.Millisecond)

	require.Contains(t, ctl(t, 0, "remove", "n3"), "Nothing was changed")
	require.Len(t, g.nodes["n2"].Status().Configuration.Voters, 3)
	require.Contains(t, ctl(t, cli.ExitFailed, "remove", "n"), "n is not a member")
	require.Contains(t, ctl(t, cli.ExitFailed, "remove", "n1,n2,n3"), "has no voter")
	require.Contains(t, ctl(t, cli.ExitFailed, "drain", "n3"), "raftctl transfer")
	require.NotContains(t, ctl(t, 0, "remove", "n3", "--yes"), "n3")

	require.Contains(t, ctl(t, cli.ExitFailed, "transfer", "n9"), "What to do:")
}

func TestBackupAndRestore(t *testing.T) {
	slow.Test(t)
	g := newGroup(t, "n1")
	t.Setenv(remote.AddrVariable, g.urls["n1"])
	g.apply("n1", "a", "b")
	require.Contains(t, ctl(t, 0, "snapshot"), "covers the entries up to")

	file := filepath.Join(t.TempDir(), "backup")
	ctl(t, 0, "backup", file)
	require.Contains(t, ctl(t, cli.ExitFailed, "backup", file), "exists")

	g.apply("n1", "c")
	require.Contains(t, ctl(t, 0, "restore", file), "Nothing was changed")
	require.Equal(t, "abc", g.state("n1"))
	ctl(t, 0, "restore", file, "--yes")
	require.Equal(t, "ab", g.state("n1"))

	require.NoError(t, os.Truncate(file, 100))
	require.Contains(t, ctl(t, cli.ExitFailed, "restore", file, "--yes"), "use another backup")
	require.Equal(t, "ab", g.state("n1"))
}

func TestBrokenBackupLeavesNoFile(t *testing.T) {
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, "a part")
		_ = http.NewResponseController(w).Flush()
		panic(http.ErrAbortHandler)
	}))
	defer s.Close()
	dir := t.TempDir()
	ctl(t, cli.ExitFailed, "backup", filepath.Join(dir, "backup"), "-a", s.URL)
	left, err := os.ReadDir(dir)
	require.NoError(t, err)
	require.Empty(t, left)
}

func TestTopSaysWhyNobodyLeads(t *testing.T) {
	slow.Test(t)
	g := newGroup(t, "n1", "n2", "n3")
	g.apply("n1", "a")
	g.stop("n2")
	g.stop("n3")
	require.Eventually(t, func() bool {
		return g.nodes["n1"].Status().Leader.ID == ""
	}, launch.Patience, time.Millisecond)

	ctx, cancel := context.WithCancel(t.Context())
	out := &watcher{enough: cancel}
	require.Zero(t, run(ctx, []string{"top", "-a", g.urls["n1"], "--interval", "1ms"}, out, out))
	require.Contains(t, out.String(), "leader none")
	require.Contains(t, out.String(),
		"nobody leads: 1 of 3 voters answer, and 2 are needed. Start n2, n3")
}

func TestMembersNamesTheVoterThatMayLead(t *testing.T) {
	slow.Test(t)
	g := newGroupWith(t, func(o *node.Options) {
		o.Peers = slices.Clone(o.Peers)
		o.Peers[1].Priority, o.Peers[2].Priority = raft.NeverLeader, raft.NeverLeader
	}, "n1", "n2", "n3")
	g.apply("n1", "a")
	g.stop("n1")
	require.Eventually(t, func() bool {
		return g.nodes["n2"].Status().Leader.ID == "" && g.nodes["n3"].Status().Leader.ID == ""
	}, launch.Patience, time.Millisecond)

	var out strings.Builder
	run(t.Context(), []string{"members", "-a", g.urls["n2"] + "," + g.urls["n3"]}, &out, &out)
	require.Contains(t, out.String(),
		"nobody leads: every voter that answers has the priority NeverLeader. Start n1")
}

// watcher ends a live view when it was drawn twice.
type watcher struct {
	bytes.Buffer
	enough func()
}

func (w *watcher) Write(p []byte) (int, error) {
	defer func() {
		if strings.Count(w.String(), "MEMBER") == 2 {
			w.enough()
		}
	}()
	return w.Buffer.Write(p)
}

func TestUncertainOutcome(t *testing.T) {
	breaks := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
		panic(http.ErrAbortHandler)
	}))
	defer breaks.Close()
	other := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
		t.Error("a change whose outcome is unknown must not go to another member")
	}))
	defer other.Close()
	out := ctl(t, cli.ExitUnknown, "add", "n2=n2:7000", "-a", breaks.URL, "-a", other.URL)
	require.Contains(t, out, "not known whether anything was changed")
	ctl(t, cli.ExitFailed, "snapshot", "-a", breaks.URL)
}

func TestAuthorization(t *testing.T) {
	var got string
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		got = r.Header.Get("Authorization")
		fmt.Fprint(w, `{"leader": "n1"}`)
	}))
	defer s.Close()
	t.Setenv(remote.HeaderVariable, "Authorization: Bearer x")
	ctl(t, 0, "transfer", "-a", s.URL)
	require.Equal(t, "Bearer x", got)
}

func TestWithoutPassword(t *testing.T) {
	g := newGroup(t, "n1")
	locked := httptest.NewServer(admin.Handler(g.nodes["n1"],
		admin.WithAuthorize(func(*http.Request) error { return admin.ErrPassword })))
	defer locked.Close()
	require.Contains(t, ctl(t, cli.ExitFailed, "snapshot", "-a", locked.URL), "set RAFTCTL_HEADER")
	require.Contains(t, ctl(t, 0, "--help"), "RAFTCTL_HEADER")

	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		http.Error(w, "who are you?", http.StatusUnauthorized)
	}))
	defer proxy.Close()
	require.Contains(t, ctl(t, cli.ExitFailed, "members", "-a", proxy.URL), "set RAFTCTL_HEADER")
}

func TestCheckMembers(t *testing.T) {
	slow.Test(t)
	g := newGroup(t, "n1", "n2")
	g.apply("n1", "a")
	all := []string{"members", "-a", g.urls["n1"], "-a", g.urls["n2"]}
	require.Eventually(t, func() bool {
		return run(t.Context(), append(all, "--check"), io.Discard, io.Discard) == 0
	}, launch.Patience, time.Millisecond)
	follower := g.urls["n1"]
	if g.nodes["n1"].Status().Role == node.Leader {
		follower = g.urls["n2"]
	}
	ctl(t, 0, "members", "-a", follower)
	require.Contains(t, ctl(t, cli.ExitFailed, "members", "--check", "-a", follower), "name its address")

	g.stop("n2")
	require.Eventually(t, func() bool {
		return g.nodes["n1"].Status().Leader.ID == ""
	}, launch.Patience, time.Millisecond)
	ctl(t, 0, all...)
	require.Contains(t, ctl(t, cli.ExitFailed, append(all, "--check")...), "problems found")
	v := ctlJSON(t, 0, all...).(map[string]any)
	require.Contains(t, v["problems"].([]any)[0], "nobody leads")
}
