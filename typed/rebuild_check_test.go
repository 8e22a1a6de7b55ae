package typed_test

import (
	"bytes"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/bridge"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/rafttest"
	"github.com/jraft-go/jraft/typed"
)

// phonebook keeps an index by hand, and forgets to delete the old number of a name.
type phonebook struct {
	Prefix   string
	Numbers  typed.Map[string, string]
	byNumber typed.Map[string, string] `codec:"-"`
}

func (p *phonebook) index() {
	for name, number := range p.Numbers.All() {
		p.byNumber.Set(p.Prefix+number, name)
	}
}

func (p *phonebook) set(_ raft.Entry, numbers map[string]string) (none, error) {
	p.Prefix = "+"
	for name, number := range numbers {
		p.Numbers.Set(name, number)
		p.byNumber.Set(p.Prefix+number, name)
	}
	return none{}, nil
}

func newPhonebook(opts ...typed.Option) (*typed.App[phonebook], *typed.CommandOf[map[string]string, none]) {
	app := typed.New[phonebook](append(opts, typed.Rebuild((*phonebook).index))...)
	return app, typed.Command(app, "set", (*phonebook).set)
}

func TestCommandsAndSnapshotsDoNotCallRebuild(t *testing.T) {
	calls := 0
	app := typed.New[phonebook](typed.Rebuild(func(*phonebook) { calls++ }))
	set := typed.Command(app, "set", (*phonebook).set)
	m := app.NewMachine()

	m.Apply(raft.Entry{Index: 1, Data: set.Encode(map[string]string{"ann": "1"})})
	saver := must(m.Snapshot())
	defer saver.Release()
	require.NoError(t, saver.Save(t.Context(), discardedSnapshot{}))

	require.Equal(t, 1, calls, "only for the new state")
	require.Empty(t, bridge.MachineOf(m).Losses())
}

func TestRebuildForABackupRunsInSequenceWithCommands(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		// outside mirrors the state, as a search index beside it would.
		var outside, overlaps atomic.Int64
		type counter struct{ N int64 }
		app := typed.New[counter](typed.NoRollback(), typed.Rebuild(func(c *counter) {
			outside.Store(c.N)
			time.Sleep(100 * time.Millisecond)
			overlaps.Add(outside.Load() - c.N)
		}))
		add := typed.Command(app, "add", func(c *counter, _ raft.Entry, _ none) (int64, error) {
			c.N++
			outside.Add(1)
			return c.N, nil
		})
		g := newCrew(t, 1, 0)
		g.start(app.NewMachine, 0)
		n := g.nodes[0]
		must(add.Do(t.Context(), n, none{}))
		var backup bytes.Buffer
		must(n.Backup(t.Context(), &backup))

		restored := make(chan error, 1)
		go func() { restored <- n.Restore(t.Context(), &backup) }()
		for len(restored) == 0 {
			must(add.Do(t.Context(), n, none{}))
			time.Sleep(30 * time.Millisecond)
		}

		require.NoError(t, <-restored)
		require.Zero(t, overlaps.Load())
		count := must(add.Do(t.Context(), n, none{}))
		require.Equal(t, count, outside.Load())
	})
}

func TestSameStateFindsAnIndexThatDiffersFromRebuild(t *testing.T) {
	app, set := newPhonebook()
	var test failing
	synctest.Test(t, func(t *testing.T) {
		test.TB = t
		done := make(chan struct{})
		go func() {
			defer close(done)
			g := rafttest.New(&test, 1, app.NewMachine, rafttest.WithStrictChecks(), quiet)
			for i := range 70 {
				g.Apply(set.Encode(map[string]string{fmt.Sprint(i % 69): fmt.Sprint(i)}))
			}
			g.SameState()
		}()
		<-done
	})
	require.Regexp(t, `after entry \d+ \(set \["0"\] = "69"\), phonebook.byNumber differs from what typed.Rebuild`, test.message)
}
