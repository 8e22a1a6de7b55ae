package typed_test

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/rafttest"
	"github.com/jraft-go/jraft/typed"
)

// Two releases of a shop. The second has added, reordered, renamed and widened fields.
type (
	shop1  struct{ Orders []order1 }
	order1 struct {
		Item  string
		Count int32
	}
	shop2 struct {
		Coupons map[string]int
		Open    []order2 `codec:"Orders"`
	}
	order2 struct {
		Gift  *bool
		Count int64
		Item  string
	}
)

type shops struct {
	app1   *typed.App[shop1]
	order1 *typed.CommandOf[order1, order1]
	app2   *typed.App[shop2]
	order2 *typed.CommandOf[order2, order2]
	coupon *typed.CommandOf[string, int]
}

func newShops(gate ...typed.Option) (s shops) {
	s.app1, s.app2 = typed.New[shop1](typed.NoRollback()), typed.New[shop2](typed.NoRollback())
	s.order1 = typed.Command(s.app1, "order", func(s *shop1, _ raft.Entry, o order1) (order1, error) {
		s.Orders = append(s.Orders, o)
		return o, nil
	})
	s.order2 = typed.Command(s.app2, "order", func(s *shop2, _ raft.Entry, o order2) (order2, error) {
		s.Open = append(s.Open, o)
		return o, nil
	})
	s.coupon = typed.Command(s.app2, "coupon", func(s *shop2, _ raft.Entry, c string) (int, error) {
		s.Coupons[c]++
		return s.Coupons[c], nil
	}, gate...)
	return s
}

func TestAddedFieldsChangeNothingUntilTheyAreUsed(t *testing.T) {
	ctx, s := t.Context(), newShops()
	d := newDirect(t, s.app1.NewMachine(), s.app2.NewMachine())
	must(s.order1.Do(ctx, d, order1{"tea", 1}, typed.Key("a")))
	must(s.order2.Do(ctx, d, order2{Item: "tea", Count: 1}, typed.Key("a"))) // a retry
	must(s.order2.Do(ctx, d, order2{Item: "jam", Count: 2}))
	before, after := d.machines[0], d.machines[1]
	require.Equal(t, digestOf(before), digestOf(after))
	require.Equal(t, digestOf(before), digestOf(restored(s.app1.NewMachine(), after)))
	require.Equal(t, digestOf(before), digestOf(restored(s.app2.NewMachine(), before)))
}

func TestEarlierReleaseStopsAtUnknownData(t *testing.T) {
	s := newShops()
	later := s.order2.Encode(order2{})
	later[2]++
	for want, cmd := range map[string][]byte{
		`there is no command "coupon"`:  s.coupon.Encode("spring"),
		`has no field "Gift"`:           s.order2.Encode(order2{Gift: new(false)}),
		"field Count of":                s.order2.Encode(order2{Count: 1 << 40}),
		"it has version 2":              later,
		"was not made by package typed": []byte(`{"op":"order"}`),
	} {
		err := applyError(s.app1.NewMachine(), cmd)
		require.ErrorIs(t, err, raft.ErrFormat)
		require.ErrorContains(t, err, want)
		require.Panics(t, func() { s.app1.NewMachine().Apply(raft.Entry{Data: cmd}) })
	}

	d := newDirect(t, s.app2.NewMachine())
	must(s.coupon.Do(t.Context(), d, "spring"))
	m := s.app1.NewMachine()
	err := m.Restore(streamOf(snapshotOf(d.machines[0])))
	require.ErrorIs(t, err, raft.ErrFormat)
	require.ErrorContains(t, err, `has no field "Coupons"`)
}

func TestAnEarlierReleaseReadsLaterResults(t *testing.T) {
	s := newShops()
	value := s.app2.NewMachine().Apply(raft.Entry{Data: s.order2.Encode(order2{new(true), 1, "tea"})})
	require.Equal(t, order1{"tea", 1}, must(s.order1.Result(value)))
}

func TestRenamedResultFieldIsNotDecodedAsZero(t *testing.T) {
	type (
		receipt struct{ ID, Discount int }
		added   struct{ ID, Discount, Points int }
		renamed struct{ OrderID, Discount int }
	)
	before, later, careless := typed.New[none](), typed.New[none](), typed.New[none]()
	order := typed.Command(before, "order", func(*none, raft.Entry, none) ([]receipt, error) {
		return []receipt{{ID: 1}}, nil
	})
	orderAdded := typed.Command(later, "order", func(*none, raft.Entry, none) ([]added, error) {
		return []added{{ID: 1, Points: 5}}, nil
	})
	orderRenamed := typed.Command(careless, "order",
		func(*none, raft.Entry, none) ([]renamed, error) { panic("it is applied again") })

	d := newDirect(t, before.NewMachine())
	must(order.Do(t.Context(), d, none{}, typed.Key("k")))
	d.machines[0] = restored(careless.NewMachine(), d.machines[0])
	_, err := orderRenamed.Do(t.Context(), d, none{}, typed.Key("k"))
	requireFails(t, err, raft.ErrFormat, raft.Committed)
	require.ErrorContains(t, err, `without "OrderID"`)
	require.Equal(t, []added{{ID: 1}}, must(orderAdded.Do(t.Context(), d, none{}, typed.Key("k"))))

	// An unknown field beside one that is zero is no renaming.
	d = newDirect(t, later.NewMachine())
	require.Equal(t, []receipt{{ID: 1}}, must(order.Do(t.Context(), d, none{})))
}

// upgrading starts a group of the first release. Members that restart afterwards run the second.
func upgrading(t *testing.T, s shops) *rafttest.Group {
	release := s.app1.NewMachine
	g := rafttest.New(t, 3, func() fsm.StateMachine { return release() }, quiet)
	must(s.order1.Do(t.Context(), g.Node("n3"), order1{"tea", 1}))
	release = s.app2.NewMachine
	return g
}

func TestARollingUpgradeWithSince(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, s := t.Context(), newShops(typed.Since(2))
		require.EqualValues(t, 2, s.app2.Version())
		g := upgrading(t, s)
		g.Restart("n1")
		g.Restart("n2")
		must(s.order2.Do(ctx, g.Node("n1"), order2{Item: "jam"}, typed.Key("jam")))
		_, err := s.coupon.Do(ctx, g.Node("n1"), "spring", typed.Key("a"))
		requireFails(t, err, raft.ErrVersion, raft.NotAppended)
		require.ErrorContains(t, err, "n3")
		_, err = s.coupon.Result(g.Apply(s.coupon.Encode("spring"))) // without node.NeedsVersion
		requireFails(t, err, raft.ErrVersion, raft.NotAppended)
		must(s.order1.Do(ctx, g.Node("n3"), order1{"pie", 1}))

		g.Restart("n3")
		time.Sleep(10 * time.Second)
		require.Equal(t, 1, must(s.coupon.Do(ctx, g.Node("n1"), "spring", typed.Key("a"))))
		require.Len(t, must(g.Node("n1").Verify(ctx)).Agreed, 3)
	})
}

func TestSinceNeedsTheVersionInTheOptions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newShops(typed.Since(2))
		n := rafttest.New(t, 1, s.app2.NewMachine,
			rafttest.WithOptions(func(o *node.Options) { o.Version = 0 })).Node("n1")
		_, err := s.coupon.Do(t.Context(), n, "spring")
		requireFails(t, err, raft.ErrVersion, raft.NotAppended)
		t.Log(err)
	})
}

func TestAnApplicationRaisesItsVersionWithoutANewCommand(t *testing.T) {
	q := newQueue(typed.Since(3))
	require.EqualValues(t, 3, q.Version())
	require.Equal(t, newQueue().enqueue.Encode("a"), q.enqueue.Encode("a"), "it needs no version")
}

func TestSameStateAcceptsResultsThatALaterReleaseHasExtended(t *testing.T) {
	type (
		short struct{ Count int }
		long  struct {
			Count  int
			Absent *string
			Double int
		}
	)
	old, next := typed.New[int](), typed.New[int]()
	add := typed.Command(old, "add", func(count *int, _ raft.Entry, n int) (short, error) {
		if n == 0 {
			return short{}, errors.New("zero")
		}
		*count += n
		return short{*count}, nil
	})
	typed.Command(next, "add", func(count *int, _ raft.Entry, n int) (long, error) {
		if n == 0 {
			return long{}, errors.New("the number must not be zero")
		}
		*count += n
		return long{Count: *count, Double: 2 * *count}, nil
	})
	synctest.Test(t, func(t *testing.T) {
		g := newReleases(t, old.NewMachine)
		for _, id := range threeIDs {
			g.Apply(add.Encode(0))
			g.Apply(add.Encode(1, typed.Key(string(id))))
			time.Sleep(time.Second)
			must(g.Node(id).Snapshot(t.Context()))
			g.deploy(next.NewMachine, id)
		}
		g.SameState()
	})
}
