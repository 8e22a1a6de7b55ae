package catalogue

import (
	"context"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/internal/bridge"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/typed"
)

// ledger is the state of the typed styles.
type ledger struct {
	Counts typed.Map[string, *int64]
	Asked  int64
	// Keys is derived from Counts.
	Keys typed.Map[string, bool] `codec:"-"`
	// Only bugs use these fields.
	LastKey string `codec:"-"`
	Runs    int64  `codec:"-"`
}

// ledgerTable is the table of a ledger.
type ledgerTable struct {
	*ledger
	bug bug
}

func (l ledgerTable) get(key string) int64 { return l.all()[key] }

func (l ledgerTable) set(key string, count int64) {
	stored, exists := l.Counts.Get(key)
	switch {
	case count == 0:
		l.Counts.Delete(key)
		if l.bug != staleMap {
			l.Keys.Delete(key)
		}
	case exists && l.bug == forgetsSet:
		*stored = count
	default:
		l.Counts.Set(key, &count)
		l.Keys.Set(key, true)
	}
}

func (l *ledger) all() counts {
	all := counts{}
	for key, count := range l.Counts.All() {
		all[key] = *count
	}
	return all
}

func (l *ledger) rebuild() {
	for key := range l.Counts.All() {
		l.Keys.Set(key, true)
	}
}

type answer struct {
	Count int64
	Keys  string
}

func typedProgram(b bug, opts ...typed.Option) program {
	app := typed.New[ledger](append(opts, typed.Rebuild((*ledger).rebuild))...)
	run := typed.Command(app, "run", func(l *ledger, e raft.Entry, command string) (answer, error) {
		r := rules{bug: b, lastKey: l.LastKey}
		count, keys, err := r.run(ledgerTable{l, b}, e.Time, command)
		l.LastKey = r.lastKey
		switch {
		case b == queryForgets:
			l.Runs++
		case b == failsHalfway && err != nil:
			l.Asked++
		case b == panics && err != nil:
			panic(err)
		}
		return answer{count, keys}, err
	})
	total := typed.Query(app, "total", func(l *ledger, _ struct{}) (int64, error) {
		if b == queryWrites {
			l.Asked++
		}
		return int64(l.Counts.Len()) + l.Runs, nil
	})
	return program{
		open:   func(string) (fsm.StateMachine, error) { return app.NewMachine(), nil },
		encode: func(command string) []byte { return run.Encode(command) },
		count: func(result any) int64 {
			a, _ := run.Result(result)
			return a.Count
		},
		state: func(m fsm.StateMachine) any {
			l := m.(bridge.Probe).TypedState().(*ledger)
			return []any{l.all(), l.Asked}
		},
		ask: func(ctx context.Context, n *node.Node) error {
			_, err := total.Do(ctx, n, struct{}{})
			return err
		},
	}
}
