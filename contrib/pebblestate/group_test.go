package pebblestate

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/kv"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
	"github.com/jraft-go/jraft/typed"
)

// The golden files hold this state, so its types must not change.
type (
	shop struct {
		Customers typed.Map[string, customer]
		Orders    typed.Map[orderKey, int]
		Commands  int
	}
	customer struct{ Mail string }
	orderKey struct {
		Customer string
		Number   int
	}
	// visit sets a customer's address and an order. An amount of 0 deletes both, and a negative amount fails.
	visit struct {
		Order  orderKey
		Mail   string
		Amount int
	}
	// ledger is the whole content of a shop.
	ledger struct {
		// Names maps addresses to customers. It is read from the index.
		Names    map[string]string
		Orders   map[string]int
		Commands int
	}
)

var errNegative = errors.New("negative amount")

type shopApp struct {
	*typed.App[shop]
	visit  *typed.CommandOf[visit, int]
	ledger *typed.QueryOf[struct{}, ledger]
}

func newShop() shopApp {
	app := typed.New[shop](typed.Errors(errNegative))
	customers := func(s *shop) *typed.Map[string, customer] { return &s.Customers }
	byMail := typed.Index[string](app, "mail", customers, "Mail", typed.Unique())
	return shopApp{
		App: app,
		visit: typed.Command(app, "visit", func(s *shop, _ raft.Entry, v visit) (int, error) {
			s.Commands++
			if v.Amount == 0 {
				s.Orders.Delete(v.Order)
				s.Customers.Delete(v.Order.Customer)
				return s.Commands, nil
			}
			s.Orders.Set(v.Order, v.Amount)
			if v.Amount < 0 {
				return 0, errNegative
			}
			s.Customers.Set(v.Order.Customer, customer{v.Mail})
			return s.Commands, nil
		}),
		ledger: typed.Query(app, "ledger", func(s *shop, _ struct{}) (ledger, error) {
			l := newLedger()
			l.Commands = s.Commands
			for name, c := range byMail.Range(s, typed.Range[string]{}) {
				l.Names[c.Mail] = name
			}
			for key, amount := range s.Orders.All() {
				l.Orders[fmt.Sprint(key)] = amount
			}
			return l, nil
		}),
	}
}

func newLedger() ledger { return ledger{Names: map[string]string{}, Orders: map[string]int{}} }

// apply is the model of the command.
func (l *ledger) apply(v visit) error {
	if v.Amount < 0 {
		return errNegative
	}
	if owner, taken := l.Names[v.Mail]; v.Amount > 0 && taken && owner != v.Order.Customer {
		return typed.ErrDuplicate
	}
	l.Commands++
	delete(l.Orders, fmt.Sprint(v.Order))
	for mail, name := range l.Names {
		if name == v.Order.Customer {
			delete(l.Names, mail)
		}
	}
	if v.Amount > 0 {
		l.Names[v.Mail], l.Orders[fmt.Sprint(v.Order)] = v.Order.Customer, v.Amount
	}
	return nil
}

func randomVisit(r *rand.Rand) visit {
	return visit{orderKey{fmt.Sprint("c", r.IntN(30)), r.IntN(7) - 3}, fmt.Sprint(r.IntN(60), "@example.com"), r.IntN(8) - 1}
}

// eager makes checkpoints begin between commands, and not only for snapshots.
type eager struct{ kv.Engine }

func (eager) CheckpointBytes() int { return 2 << 10 }

func TestMembersInMemoryAndOnPebbleAgree(t *testing.T) {
	slow.Test(t)
	for seed := range 2 {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { runMixedGroup(t, seeded(seed)) })
		})
	}
}

func runMixedGroup(t *testing.T, r *rand.Rand) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
	defer cancel()
	app, dir, network := newShop(), t.TempDir(), transport.NewNetwork(1)
	peers := []raft.Peer{{ID: "n1", Addr: "n1:1"}, {ID: "n2", Addr: "n2:1"}, {ID: "n3", Addr: "n3:1"}}
	states := []node.StateStorage{nil, New(), eager{New(Cache(minCacheBytes))}}
	var (
		nodes [3]*node.Node
		links [3]transport.Transport
	)
	start := func(i int) {
		var err error
		nodes[i], err = node.Start(node.Options{
			ID: peers[i].ID, Peers: peers, Dir: filepath.Join(dir, string(peers[i].ID)), Transport: links[i],
			StateMachine: app.NewMachine(), State: states[i], Logger: quiet,
			Snapshot: node.SnapshotPolicy{Entries: 40, TrailingEntries: -1},
		})
		require.NoError(t, err)
	}
	stop := func(i int) { require.NoError(t, nodes[i].Stop(context.Background())) }
	for i, p := range peers {
		links[i] = network.Transport(p.Addr)
		defer links[i].Close()
		start(i)
		defer stop(i)
	}

	want, outcomes := newLedger(), map[error]int{}
	requireLedgers := func() {
		for _, n := range nodes {
			got, err := app.ledger.Do(ctx, n, struct{}{})
			require.NoError(t, err)
			require.Equal(t, want, got)
		}
	}
	requireLedgers()
	for round := range 9 {
		// Every third absence is so long that the member needs a snapshot.
		down := (round + round/3) % 3
		stop(down)
		for i := range []int{5, 20, 120}[round%3] {
			v := randomVisit(r)
			wantErr := want.apply(v)
			outcomes[wantErr]++
			_, err := app.visit.Do(ctx, nodes[(down+1+r.IntN(2))%3], v, typed.Key(fmt.Sprint(round, "/", i)))
			require.ErrorIs(t, err, wantErr)
		}
		start(down)
		requireLedgers()
	}

	require.Len(t, outcomes, 3, "commands must succeed, fail, and meet duplicates")
	verification, err := nodes[0].Verify(ctx)
	require.NoError(t, err)
	require.Len(t, verification.Agreed, len(peers))
	for _, id := range []string{"n2", "n3"} {
		tables, err := filepath.Glob(filepath.Join(dir, id, "typed-state", "*.sst"))
		require.NoError(t, err)
		require.NotEmpty(t, tables)
	}
}
