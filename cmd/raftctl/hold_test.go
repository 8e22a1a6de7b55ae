package main

import (
	"bytes"
	"context"
	"errors"
	"path/filepath"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/admin"
	"github.com/jraft-go/jraft/cmd/raftctl/internal/cli"
	"github.com/jraft-go/jraft/internal/operate/remote"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	store "github.com/jraft-go/jraft/snapshot"
	"github.com/jraft-go/jraft/transport"
	"github.com/jraft-go/jraft/typed"
)

type mail struct{ Sent typed.Log[string] }

// outbox is a program that delivers each note, and has background work.
type outbox struct {
	app   *typed.App[mail]
	write *typed.CommandOf[string, bool]

	mu   sync.Mutex
	down bool
	// sent counts the delivered events of each group, and started the calls of its background work.
	sent, started map[string]int
}

func newOutbox() *outbox {
	o := &outbox{app: typed.New[mail](), down: true, sent: map[string]int{}, started: map[string]int{}}
	o.write = typed.Command(o.app, "write", func(n *mail, e raft.Entry, s string) (bool, error) {
		n.Sent.Append(e, "", s)
		return true, nil
	})
	feed := typed.Feed(o.app, "sent", func(n *mail) *typed.Log[string] { return &n.Sent })
	feed.Deliver("mail", func(_ context.Context, group string, events []typed.Event[string]) error {
		o.mu.Lock()
		defer o.mu.Unlock()
		if o.down {
			return errors.New("the receiver is down")
		}
		o.sent[group] += len(events)
		return nil
	})
	typed.Background(o.app, func(_ context.Context, group string, _ *node.Node) {
		o.mu.Lock()
		defer o.mu.Unlock()
		o.started[group]++
	})
	return o
}

func (o *outbox) repair() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.down = false
}

// requireSent gives the deliveries time, and compares what they have sent.
func (o *outbox) requireSent(t *testing.T, want map[string]int) {
	t.Helper()
	time.Sleep(5 * time.Second)
	o.mu.Lock()
	defer o.mu.Unlock()
	require.Equal(t, want, o.sent)
}

func TestCopiesInAClusterAreHeldReleasedAndDeleted(t *testing.T) {
	slow.Test(t)
	synctest.Test(t, func(t *testing.T) {
		o, s := newOutbox(), newSite(t, 3, "n1", "n2", "n3")
		s.program, s.virtual = programOf(o.app), true
		s.start(s.ids...).fill()
		ctl(t, 0, "create-group", "a")
		_, err := o.write.Do(s.patience(), s.up["n1"].Group("a"), "invoice")
		require.NoError(t, err)
		file := filepath.Join(t.TempDir(), "all")
		ctl(t, 0, "backup", file)
		o.repair()
		o.requireSent(t, map[string]int{"a": 1})

		require.Contains(t, ctl(t, 0, "restore", file), "use --hold")
		out := ctl(t, 0, "restore", file, "--hold", "--yes")
		require.Contains(t, out, "held until raftctl release")
		require.NotContains(t, out, "warning")
		for _, name := range []string{"b", "c", "d"} {
			ctl(t, 0, "restore", file, "--from", "shop/a", "-g", name, "--hold", "--yes")
		}
		o.requireSent(t, map[string]int{"a": 1})
		require.Equal(t, map[string]int{"a": 3}, o.started)
		require.Contains(t, ctl(t, 0, "members", "--check"), "the group is held")

		require.Regexp(t, "the group is held; if it is a copy, .*--discard-events; a release would deliver",
			ctl(t, cli.ExitFailed, "delete-group", "d", "--yes"))
		ctl(t, 0, "delete-group", "d", "--discard-events", "--yes")
		require.Contains(t, ctl(t, 0, "release", "-g", "b", "--yes"), "Released group b")
		require.Contains(t, ctl(t, 0, "release", "-g", "b", "--yes"), "nothing to do")
		require.Contains(t, ctl(t, 0, "release"), "Nothing was changed")
		o.requireSent(t, map[string]int{"a": 1, "b": 1})
		// The archive has held groups beside one that is not held.
		ctl(t, 0, "create-group", "e")
		ctl(t, 0, "backup", file+"-mixed")
		require.Contains(t, ctl(t, 0, "restore", file+"-mixed", "--except", "b", "--hold=false", "--yes"), "held until raftctl release")
		ctl(t, 0, "release", "--yes")
		o.requireSent(t, map[string]int{"a": 2, "b": 1, "c": 1})
		require.NotContains(t, ctl(t, 0, "members", "--check"), "held")
	})
}

func TestBackupIsTriedWithoutSideEffects(t *testing.T) {
	slow.Test(t)
	o := newOutbox()
	g := newGroupWith(t, func(n *node.Options) { n.StateMachine = o.app.NewMachine() }, "n1")
	_, err := o.write.Do(t.Context(), g.nodes["n1"], "invoice")
	require.NoError(t, err)
	file := filepath.Join(t.TempDir(), "backup")
	ctl(t, 0, "backup", file, "-a", g.urls["n1"])
	g.stop("n1")

	imports := func(code int, id string, flags ...string) string {
		return ctl(t, code, append(flags, "dir", "import", g.dir(raft.PeerID(id)), file, "--id", id, "--voter", id+"="+id+":7000")...)
	}
	require.Regexp(t, bothChoices, imports(cli.ExitFailed, "acting"))
	require.NoDirExists(t, g.dir("acting"))
	require.NotRegexp(t, "held|warning", imports(0, "acting", "--hold=false"))
	require.Contains(t, imports(0, "trial", "--hold=true"), "held until raftctl release")
	g.network = transport.NewNetwork(1)
	g.start("trial")
	ctlUntil(t, 0, "the group is held", "members", "-a", g.urls["trial"])
	held := file + "-held"
	ctl(t, 0, "backup", held, "-a", g.urls["trial"])
	require.Contains(t, ctl(t, 0, "restore", held, "--hold=false", "--yes", "-a", g.urls["trial"]), "held until raftctl release")
	require.Contains(t, ctl(t, 0, "dir", "import", g.dir("again"), held, "--hold=false", "--id", "again", "--voter", "again=again:7000"),
		"held until raftctl release")
	require.Contains(t, ctl(t, 0, "release", "--yes", "-a", g.urls["trial"]), "Released")
	require.NotContains(t, ctl(t, 0, "members", "-a", g.urls["trial"]), "held")

	// The copy has the names of the original, but is another group.
	require.Regexp(t, bothChoices, ctl(t, cli.ExitFailed, "restore", file, "--yes", "-a", g.urls["trial"]))
	ctl(t, 0, "restore", file, "--hold=false", "--yes", "-a", g.urls["trial"])
	ctl(t, 0, "backup", file+"2", "-a", g.urls["trial"])
	ctl(t, 0, "restore", file+"2", "--yes", "-a", g.urls["trial"])
}

// bothChoices matches the refusal of a typed backup that would act in another group.
const bothChoices = "add --hold for a copy.* add --hold=false if"

func TestBackupOfAClusterActsOnlyInItsOwnGroups(t *testing.T) {
	slow.Test(t)
	synctest.Test(t, func(t *testing.T) {
		o, s := newOutbox(), newSite(t, 3, "n1", "n2", "n3")
		s.program, s.virtual = programOf(o.app), true
		s.start(s.ids...).fill()
		ctl(t, 0, "create-group", "a", "b")
		_, err := o.write.Do(s.patience(), s.up["n1"].Group("a"), "invoice")
		require.NoError(t, err)
		all, one := filepath.Join(t.TempDir(), "all"), filepath.Join(t.TempDir(), "one")
		ctl(t, 0, "backup", all)
		ctl(t, 0, "backup", one, "-g", "a")
		o.repair()
		o.requireSent(t, map[string]int{"a": 1})
		refused := func(args ...string) {
			t.Helper()
			require.Regexp(t, bothChoices, ctl(t, cli.ExitFailed, append([]string{"restore", "--yes"}, args...)...))
		}

		for _, file := range []string{all, one} {
			refused(file, "--from", "shop/a", "-g", "b")
			refused(file, "--from", "shop/a", "-g", "new")
		}
		require.NotContains(t, ctl(t, 0, "groups"), "new")

		// One group of the archive has been created again. The other group must not be restored either.
		ctl(t, 0, "delete-group", "b", "--yes")
		refused(all)
		ctl(t, 0, "create-group", "b")
		refused(all)
		o.requireSent(t, map[string]int{"a": 1})

		ctl(t, 0, "restore", all, "--except", "b", "--yes")
		o.requireSent(t, map[string]int{"a": 2})
		ctl(t, 0, "restore", one, "--from", "shop/a", "-g", "b", "--hold=false", "--yes")
		o.requireSent(t, map[string]int{"a": 2, "b": 1})
		ctl(t, 0, "restore", one, "-g", "a", "--replace", "--yes")
		o.requireSent(t, map[string]int{"a": 3, "b": 1})
	})
}

func TestOtherStateMachinesAreNeitherHeldNorReleased(t *testing.T) {
	slow.Test(t)
	g := newGroup(t, "n1")
	t.Setenv(remote.AddrVariable, g.urls["n1"])
	g.apply("n1", "a")
	file := filepath.Join(t.TempDir(), "backup")
	ctl(t, 0, "backup", file)
	require.NotContains(t, ctl(t, 0, "restore", file), "--hold")
	require.Contains(t, ctl(t, cli.ExitFailed, "restore", file, "--hold", "--yes"), "only a program of package typed")
	require.Contains(t, ctl(t, 0, "release", "--yes"), "nothing to do")
	require.Equal(t, "a", g.state("n1"))
}

func TestGroupOfHostsIsNotDeletedWithUndeliveredEvents(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o, options := newOutbox(), newSite(t, 1).hostOptions("n1")
		h, err := node.NewHost(options)
		require.NoError(t, err)
		t.Cleanup(func() { require.NoError(t, errors.Join(h.Stop(context.Background()), options.Transport.Close())) })
		serveInMemory(t, admin.HostHandler(h))
		n, err := h.Start(node.Options{Group: "a", Peers: []raft.Peer{peerOf("n1")}, Bootstrap: node.BootstrapIfEmpty,
			StateMachine: o.app.NewMachine()})
		require.NoError(t, err)
		_, err = o.write.Do(t.Context(), n, "invoice")
		require.NoError(t, err)

		require.Contains(t, ctl(t, cli.ExitFailed, "delete-group", "a", "--yes", "-a", "http://memory.invalid"), "add --discard-events")
		err = n.DeleteGroup(t.Context())
		require.ErrorIs(t, err, typed.ErrUndelivered)
		require.Equal(t, raft.NotAppended, raft.OutcomeOf(err))

		var plain bytes.Buffer
		_, err = n.Backup(t.Context(), &plain)
		require.NoError(t, err)
		held, err := store.HoldExport(&plain)
		require.NoError(t, err)
		require.NoError(t, n.Restore(t.Context(), held))
		const advice = "the group is held; if it is a copy, .*--discard-events; a release would deliver"
		require.Regexp(t, advice, n.DeleteGroup(t.Context()).Error())
		require.Regexp(t, advice, ctl(t, cli.ExitFailed, "delete-group", "a", "--yes", "-a", "http://memory.invalid"))
		require.NoError(t, typed.Release(t.Context(), n))

		o.repair()
		require.NoError(t, n.DeleteGroup(t.Context()))
		o.requireSent(t, map[string]int{"a": 1})
	})
}
