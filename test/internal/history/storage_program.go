package history

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"time"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/typed"
)

// This file has the application of [PlayStorage], in all its releases.

// Shop is the state that all releases share. V is [Article] or [WideArticle].
type Shop[V any] struct {
	// Step identifies all commands that have succeeded; see [step].
	Step uint64
	// Stock has indexes in some releases. Spare never has any.
	Stock, Spare typed.Map[string, V]
	Queue        typed.Map[int, int]
	// Timers has the pending alarms, by their Unix time in milliseconds.
	Timers typed.Map[int, int]
	// Steps has an event for each step.
	Steps typed.Log[uint64]
	// Tally counts the steps by the kind of their order.
	Tally map[orderKind]int `codec:",small"`
}

// CanaryShop is the state of a careless release, whose old commands set a new field.
type CanaryShop struct {
	Shop[WideArticle]
	Visits typed.Map[int, int]
}

// Article is a value of Shop.Stock.
type Article struct{ Serial, Shelf int }

// WideArticle has a field that no command sets, so members may add and drop that field at any restart.
type WideArticle struct {
	Serial, Shelf int
	Note          string
}

func (a Article) narrow() Article              { return a }
func (Article) from(a Article) Article         { return a }
func (a WideArticle) narrow() Article          { return Article{a.Serial, a.Shelf} }
func (WideArticle) from(a Article) WideArticle { return WideArticle{Serial: a.Serial, Shelf: a.Shelf} }

type storedArticle[V any] interface {
	narrow() Article
	from(Article) V
}

// edition selects a release.
type edition struct{ atomic, isolated, indexed, wide, canary bool }

// shopRelease is one release of the application.
type shopRelease struct {
	newMachine func() fsm.StateMachine
	version    uint32
	order      *typed.CommandOf[Order, Receipt]
	inventory  *typed.QueryOf[Stocktaking, Inventory]
}

// Stocktaking is the argument of the query for an [Inventory].
type Stocktaking struct {
	// Recovers makes the query recover any panic.
	Recovers bool
	// Pause is how long the query waits, at several points. It must be 0 without typed.Isolated.
	Pause time.Duration
}

// Receipt is the result of an [Order].
type Receipt struct {
	Step uint64
	// Seen is a hash of all that the command has read.
	Seen uint64
}

// Inventory is a copy of a [Shop].
type Inventory struct {
	Step uint64
	// Maps describes the entries of each Map, and Indexes those that each index yields, if the release has any.
	Maps, Indexes []string
	// Tally is the sum of Shop.Tally, and End is the end of Shop.Steps. Both count the steps.
	Tally int
	End   typed.Cursor
}

// These are the only ways in which an order may fail, apart from typed.ErrDuplicate.
const (
	refusalFormat = "the order is refused after step %d, having seen %d"
	orderPanic    = "the order panics"
)

var errRecovered = errors.New("a panic was recovered")

func newShopRelease(e edition, m *model) shopRelease {
	switch {
	case e.canary:
		visit := func(s *CanaryShop, o Order) { s.Visits.Set(o.ID%8, o.ID) }
		return declareShop(e, m, func(s *CanaryShop) *Shop[WideArticle] { return &s.Shop }, visit, typed.Since(1))
	case e.wide:
		return declareShop(e, m, func(s *Shop[WideArticle]) *Shop[WideArticle] { return s }, nil)
	}
	return declareShop(e, m, func(s *Shop[Article]) *Shop[Article] { return s }, nil)
}

func declareShop[S any, V storedArticle[V]](
	e edition, m *model, shop func(*S) *Shop[V], also func(*S, Order), opts ...typed.Option,
) shopRelease {
	var unique []typed.Option
	if e.atomic {
		unique = []typed.Option{typed.Unique()}
	} else {
		opts = append(opts, typed.NoRollback())
	}
	if e.isolated {
		opts = append(opts, typed.Isolated())
	}
	app := typed.New[S](opts...)
	r := shopRelease{newMachine: app.NewMachine}
	r.order = typed.Command(app, "order", func(s *S, e raft.Entry, o Order) (_ Receipt, err error) {
		defer recoverIf(o.Recovers, &err)
		if also != nil {
			also(s, o)
		}
		return runOrder(shop(s), m, e, o)
	})
	typed.Alarm(app, "ring", func(s *S) time.Time { return nextTimer(&shop(s).Timers) }, func(s *S, e raft.Entry) {
		_, _ = runOrder(shop(s), m, e, Order{Kind: ringTimer}) // this order never fails
	})
	feed := typed.Feed(app, "steps", func(s *S) *typed.Log[uint64] { return &shop(s).Steps })
	feed.Deliver("receiver", func(_ context.Context, _ string, events []typed.Event[uint64]) error {
		m.noteDelivered(events)
		return nil
	})

	var indexes []*typed.IndexOf[int, S, string, V]
	if stock := func(s *S) *typed.Map[string, V] { return &shop(s).Stock }; e.indexed {
		indexes = append(indexes, typed.Index[int](app, "serial", stock, "Serial", unique...),
			typed.Index[int](app, "shelf", stock, "Shelf"))
	}
	r.inventory = typed.Query(app, "inventory", func(s *S, how Stocktaking) (_ Inventory, err error) {
		defer recoverIf(how.Recovers, &err)
		return takeInventory(s, shop(s), indexes, how.Pause), nil
	})
	r.version = app.Version()
	return r
}

// takeInventory pauses after it has read the step, and inside each loop over an index.
func takeInventory[S any, V storedArticle[V]](
	state *S, s *Shop[V], indexes []*typed.IndexOf[int, S, string, V], pause time.Duration,
) Inventory {
	all := Inventory{Step: s.Step}
	time.Sleep(pause)
	for _, index := range indexes {
		var keys []string
		for key, a := range index.Range(state, typed.Range[int]{}) {
			keys = append(keys, fmt.Sprint(key, a.narrow()))
			if len(keys) == 3 {
				time.Sleep(pause)
			}
		}
		all.Indexes = append(all.Indexes, fmt.Sprint(keys))
	}
	all.Maps, all.End = tablesOf(s).describe(), s.Steps.End()
	for _, count := range s.Tally {
		all.Tally += count
	}
	return all
}

// recoverIf turns any panic into an error, as a careless program might.
func recoverIf(recovers bool, err *error) {
	if recovers && recover() != nil {
		*err = errRecovered
	}
}

func runOrder[V storedArticle[V]](s *Shop[V], m *model, e raft.Entry, o Order) (Receipt, error) {
	before := s.Step
	s.Step = m.noteRun(before, e, o)
	s.Tally[o.Kind]++
	s.Steps.SetLimit(2 << 10)
	s.Steps.Append(e, "", s.Step)
	seen := o.run(tablesOf(s), e.Time)
	switch o.Ending {
	case refuses:
		return Receipt{}, fmt.Errorf(refusalFormat, before, seen)
	case panics:
		panic(orderPanic)
	}
	return Receipt{s.Step, seen}, nil
}

func nextTimer(timers *typed.Map[int, int]) time.Time {
	for due := range timers.All() {
		return time.UnixMilli(int64(due))
	}
	return time.Time{}
}

func tablesOf[V storedArticle[V]](s *Shop[V]) tables {
	var zero V
	same := func(n int) int { return n }
	return tables{
		stock: typedTable[string, Article, V]{&s.Stock, zero.from, V.narrow},
		spare: typedTable[string, Article, V]{&s.Spare, zero.from, V.narrow},
		queue: typedTable[int, int, int]{&s.Queue, same, same}, timers: typedTable[int, int, int]{&s.Timers, same, same},
		swap: func() { s.Stock, s.Spare = s.Spare, s.Stock },
	}
}

// typedTable is a [table] in a typed.Map, whose values have the type Stored.
type typedTable[K int | string, V, Stored any] struct {
	*typed.Map[K, Stored]
	store func(V) Stored
	load  func(Stored) V
}

func (t typedTable[K, V, Stored]) get(key K) (V, bool) {
	v, ok := t.Get(key)
	return t.load(v), ok
}

func (t typedTable[K, V, Stored]) set(key K, v V) { t.Set(key, t.store(v)) }
func (t typedTable[K, V, Stored]) clear()         { *t.Map = typed.Map[K, Stored]{} }

func (t typedTable[K, V, Stored]) scan(s span[K]) iter.Seq2[K, V] {
	var r typed.Range[K]
	if s.bounded {
		r = r.From(s.from).Before(s.before)
	}
	if s.descending {
		r = r.Reverse()
	}
	return func(yield func(K, V) bool) {
		for key, v := range t.Range(r) {
			if !yield(key, t.load(v)) {
				return
			}
		}
	}
}
