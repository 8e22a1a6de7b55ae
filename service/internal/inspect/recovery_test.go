package inspect

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/snapshot"
	"github.com/jraft-go/jraft/typed"
)

// recovered runs "inspect state" with --backup, and returns the new backup.
func recovered[S any](t *testing.T, app *typed.App[S], args ...any) []byte {
	t.Helper()
	file := filepath.Join(t.TempDir(), "recovered.backup")
	require.NoError(t, inspectWith(app, nil, append([]any{"state", "--backup", file}, args...)...).err)
	left, err := os.ReadDir(filepath.Dir(file))
	require.NoError(t, err)
	require.Len(t, left, 1, "the temporary files are removed")
	backup, err := os.ReadFile(file)
	require.NoError(t, err)
	return backup
}

func TestRecoveredBackupRepeatsNoIndex(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, dir := newShop(), t.TempDir()
		n := start(t, a.App, dir)
		do(t, n, a.add.Encode("tea"))
		time.Sleep(time.Minute)
		moment := time.Now().In(time.FixedZone("", 3600)).Format(time.RFC3339)
		mistake := do(t, n, a.sell.Encode("tea"))
		var last raft.Index
		for range 20 {
			last = do(t, n, a.add.Encode("gin"))
		}
		require.NoError(t, n.Stop(t.Context()))
		before := fingerprint(t, dir)

		backup := recovered(t, a.App, dir, "--before", mistake)

		require.Equal(t, before, fingerprint(t, dir))
		require.Equal(t, map[string]int{"tea": 1}, inspectWith(a.App, backup, "state", "-").stock(t))
		require.Equal(t, backup, recovered(t, a.App, dir, "--before", moment))
		require.Equal(t, string(backup), a.inspect("state", dir, "--before", mistake, "--backup", "-").stdout)
		require.Equal(t, `sell "tea" applied`, a.inspect("log", dir, "--from", moment).commands(t)[0])

		empty := start(t, a.App, t.TempDir())
		require.NoError(t, empty.Restore(t.Context(), node.Act(bytes.NewReader(backup))))
		require.Greater(t, do(t, empty, a.add.Encode("ale")), last)

		imported := func(backup []byte) *node.Node {
			o := node.Options{ID: "n1", Cluster: "shops", Dir: t.TempDir(), Peers: []raft.Peer{{ID: "n1", Addr: "n1:1"}}}
			_, err := node.Import(o, node.Act(bytes.NewReader(backup)))
			require.NoError(t, err)
			return start(t, a.App, o.Dir)
		}
		one, other := imported(backup), imported(recovered(t, a.App, dir, "--before", mistake+1))
		require.Greater(t, do(t, one, a.add.Encode("ale")), last)
		require.Equal(t, map[string]int{"tea": 1, "ale": 1}, inspectWith(a.App, backUp(t, one), "state", "-").stock(t))
		require.NotEqual(t, one.Status().Configuration.Origin, other.Status().Configuration.Origin)
	})
}

func TestRecoveryDoesNotLeadToTheEmptyState(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, dir := newShop(), t.TempDir()
		tooEarly := time.Now().Add(-time.Hour).Format(time.RFC3339)
		n := start(t, a.App, dir)
		do(t, n, a.add.Encode("tea"))
		mistake := do(t, n, a.sell.Encode("tea"))
		require.NoError(t, n.Stop(t.Context()))

		require.ErrorContains(t, a.inspect("state", dir, "--before", tooEarly, "--backup", "-").err, "check the time and its zone")
		require.NoError(t, a.inspect("log", dir, "--from", tooEarly).err)

		o := a.inspect("state", dir, "--before", mistake, "--backup", "-")
		require.NoError(t, o.err)
		require.NotContains(t, o.stderr, "To leave them out")
	})
}

func TestLogContinuesAnOlderBackup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, dir := newShop(), t.TempDir()
		n := start(t, a.App, dir)
		do(t, n, a.add.Encode("tea"))
		tooOld, longAgo := fileWith(t, backUp(t, n)), time.Now().Format(time.RFC3339)
		time.Sleep(time.Minute)
		tuning := n.Tuning()
		tuning.Snapshot.TrailingEntries = -1
		require.NoError(t, n.Tune(tuning))
		for range 4 { // The log loses only whole files, and its first file has 1 MiB.
			do(t, n, a.sell.Encode(strings.Repeat("x", 512<<10)))
		}
		do(t, n, a.add.Encode("ale"))
		base := fileWith(t, backUp(t, n))
		do(t, n, a.add.Encode("gin"))
		mistake := do(t, n, a.sell.Encode("tea"))
		backUp(t, n)
		do(t, n, a.add.Encode("rum"))
		tooNew := fileWith(t, backUp(t, n)) // the member now has only snapshots from after the mistake
		time.Sleep(2 * time.Minute)
		require.NoError(t, n.Stop(t.Context()))
		stranger := start(t, a.App, t.TempDir())
		do(t, stranger, a.add.Encode("tea"))

		backup := recovered(t, a.App, dir, "--before", mistake, "--base", base)
		require.Equal(t, map[string]int{"tea": 1, "ale": 1, "gin": 1},
			inspectWith(a.App, backup, "state", "-").stock(t))

		renamed, err := snapshot.RenameExport(bytes.NewReader(backup), "shops", "other")
		require.NoError(t, err)
		var ofOtherGroup bytes.Buffer
		_, err = ofOtherGroup.ReadFrom(renamed)
		require.NoError(t, err)
		for _, c := range []struct {
			args []any
			want string
		}{
			{[]any{"--before", mistake}, "will do for --base"},
			{[]any{"--before", longAgo}, "Its log has entries"},
			{[]any{"--before", mistake, "--base", tooOld}, "does not reach back that far"},
			{[]any{"--before", mistake, "--base", tooNew}, "use an older backup"},
			{[]any{"--base", fileWith(t, backup)}, "is itself an earlier state"},
			{[]any{"--base", fileWith(t, backUp(t, stranger))}, "bootstrapped again"},
			{[]any{"--base", fileWith(t, ofOtherGroup.Bytes())}, "a backup of group other"},
			{[]any{"--before", time.Now().Format(time.RFC3339)}, "check the time and its zone"},
			{[]any{"--before", "2027-01-04T15:30:00"}, "a time with its zone"},
			{[]any{"--backup", base}, "exists already"},
			{[]any{"--backup", ""}, "need the name of a file"},
			{[]any{"--base", "--before=5"}, "need the name of a file"},
		} {
			file := filepath.Join(t.TempDir(), "new")
			o := a.inspect(append([]any{"state", dir, "--backup", file}, c.args...)...)
			require.ErrorContains(t, o.err, c.want, "%v", c.args)
			require.NoFileExists(t, file)
		}
		require.ErrorContains(t, a.inspect("state", base, "--backup", "-").err, "add --base")
	})
}

func TestDroppedCommandDoesNotLeadToAnEarlierMoment(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, dir := newShop(), t.TempDir()
		n := start(t, a.App, dir)
		do(t, n, a.add.Encode("tea"))
		tooOld := fileWith(t, backUp(t, n))
		lastSale := do(t, n, a.sell.Encode("tea"))
		base := fileWith(t, backUp(t, n))
		do(t, n, a.add.Encode("gin"))
		mistake := do(t, n, a.add.Encode("rum"))
		require.NoError(t, n.Stop(t.Context()))
		withoutSell := typed.New[shop]()
		typed.Command(withoutSell, "add", addItem)
		typed.Feed(withoutSell, "sales", func(s *shop) *typed.Log[string] { return &s.Sales })
		from := func(base string) output {
			return inspectWith(withoutSell, nil, "state", dir, "--before", mistake, "--base", base)
		}

		require.ErrorContains(t, from(tooOld).err, "the program that has applied it, or leave --base out")

		require.NoError(t, os.RemoveAll(filepath.Join(dir, "snapshot")))
		err, later := from(tooOld).err, fmt.Sprint("give --base a later backup, of entry ", lastSale)
		require.ErrorContains(t, err, later)
		require.NotContains(t, err.Error(), "--before")
		require.Equal(t, map[string]int{"tea": 0, "gin": 1}, from(base).stock(t))

		a.broken.Store(true)
		require.ErrorContains(t, a.inspect("state", dir, "--before", mistake, "--base", tooOld).err, later)
	})
}

// Keys, alarms and feeds are state, so they go back with it.
func TestRecoveredStateHasItsKeysAlarmsAndEvents(t *testing.T) {
	type orders struct {
		Placed   int
		RemindAt time.Time
		Events   typed.Log[string]
	}
	synctest.Test(t, func(t *testing.T) {
		app, dir := typed.New[orders](), t.TempDir()
		place := typed.Command(app, "place", func(o *orders, e raft.Entry, name string) (int, error) {
			o.Placed++
			o.RemindAt = e.Time.Add(90 * time.Second)
			o.Events.Append(e, name, name)
			return o.Placed, nil
		})
		typed.Alarm(app, "remind", func(o *orders) time.Time { return o.RemindAt }, func(o *orders, e raft.Entry) {
			o.RemindAt = time.Time{}
			o.Events.Append(e, "reminder", "reminder")
		})
		var mu sync.Mutex
		var delivered []string
		histories := map[string]bool{}
		feed := typed.Feed(app, "events", func(o *orders) *typed.Log[string] { return &o.Events })
		feed.Deliver("mail", func(_ context.Context, _ string, events []typed.Event[string]) error {
			mu.Lock()
			defer mu.Unlock()
			for _, e := range events {
				delivered, histories[fmt.Sprint(e.History)] = append(delivered, e.Value), true
			}
			return nil
		})
		placed := func(n *node.Node, name string) int {
			number, err := place.Do(t.Context(), n, name, typed.Key(name))
			require.NoError(t, err)
			time.Sleep(time.Second)
			return number
		}
		n := start(t, app, dir)
		require.Equal(t, 1, placed(n, "first"))
		time.Sleep(time.Minute)
		moment := time.Now().Format(time.RFC3339)
		require.Equal(t, 2, placed(n, "undone"))
		require.NoError(t, n.Stop(t.Context()))
		backup := recovered(t, app, dir, "--before", moment)
		n = start(t, app, dir)
		time.Sleep(2 * time.Minute)

		require.NoError(t, n.Restore(t.Context(), bytes.NewReader(backup)))
		time.Sleep(time.Minute)

		require.Equal(t, 1, placed(n, "first"), "the key of a command that stays is still known")
		require.Equal(t, 2, placed(n, "other"), "a counter in the state hands out its numbers again")
		require.Equal(t, 3, placed(n, "undone"), "the key of an undone command is forgotten")
		mu.Lock()
		defer mu.Unlock()
		require.Equal(t, []string{"first", "undone", "reminder", "reminder", "other", "undone"}, delivered)
		require.Len(t, histories, 2, "a receiver can tell that the state went back")
	})
}
