package typed_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/bubble"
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

func TestMemberWarnsOfAnIndexThatDiffersFromRebuild(t *testing.T) {
	const stale = "phonebook.byNumber differs from what typed.Rebuild makes"
	bubble.Run(t, "at once while the state is small", func(t *testing.T) {
		app, set := newPhonebook()
		n := rafttest.New(t, 1, app.NewMachine, quiet).Node("n1")
		must(set.Do(t.Context(), n, map[string]string{"ann": "1"}))
		require.Empty(t, warning(n, "lossy-state"))

		must(set.Do(t.Context(), n, map[string]string{"ann": "2"}))

		require.Contains(t, warning(n, "lossy-state"), stale)
	})
	bubble.Run(t, "at the next snapshot", func(t *testing.T) {
		app, set := newPhonebook(typed.Atomic())
		g := rafttest.New(t, 1, app.NewMachine, quiet)
		many := map[string]string{}
		for i := range 600 {
			many[fmt.Sprint(i)] = fmt.Sprint(i)
		}
		must(set.Do(t.Context(), g.Node("n1"), many))
		must(g.Node("n1").Snapshot(t.Context()))
		must(set.Do(t.Context(), g.Node("n1"), map[string]string{"7": "new"}))
		require.Empty(t, warning(g.Node("n1"), "lossy-state"))

		must(g.Node("n1").Snapshot(t.Context()))

		require.Contains(t, warning(g.Node("n1"), "lossy-state"), stale+" of the stored fields (601 entries, and 600 when rebuilt)")
		g.Restart("n1")
		require.Empty(t, warning(g.Node("n1"), "lossy-state"))
	})
}

func TestSameStateFindsAnIndexThatDiffersFromRebuild(t *testing.T) {
	app, set := newPhonebook(typed.Atomic())
	var test failing
	bubble.Test(t, func(t *testing.T) {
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
