package canary

import (
	"encoding/json"
	"errors"
	"fmt"

	"github.com/jraft-go/jraft/typed"
)

// The first release of a shop.
type (
	// Shop is the state. Releases differ in their books.
	Shop[B any] struct {
		Visits int64
		Books  B
	}
	Books struct {
		Revenue int64
		Units   int32
	}
	Order   struct{ Price int64 }
	Receipt struct{ Price int64 }
	Report  struct{ Visits int64 }
)

var errFree = errors.New("nothing is free")

func book(b *Books, price int64) { b.Revenue, b.Units = b.Revenue+price, b.Units+int32(price) }

// shop returns the first release, but with other books.
func shop[B any](book func(*B, int64), opts ...typed.Option) *program[Shop[B]] {
	p := newProgram[Shop[B]](opts...)
	command(p, "visit", func(s *Shop[B], _ none) (none, error) { s.Visits++; return none{}, nil })
	command(p, "order", func(s *Shop[B], o Order) (Receipt, error) {
		if o.Price == 0 {
			return Receipt{}, errFree
		}
		book(&s.Books, o.Price)
		return Receipt(o), nil
	}, typed.Errors(errFree))
	query(p, "report", func(s *Shop[B], _ none) (Report, error) { return Report{s.Visits}, nil })
	return p
}

type state = Shop[Books]

func firstRelease() release { return shop(book) }

// order replaces the command "order" of the first release.
func order[A, R any](price func(A) int64, receipt func(int64) R, free error) release {
	p := shop(book)
	command(p, "order", func(s *state, arg A) (zero R, _ error) {
		if price(arg) == 0 {
			return zero, free
		}
		book(&s.Books, price(arg))
		return receipt(price(arg)), nil
	}, typed.Errors(free))
	return p
}

func priceOf(o Order) int64         { return o.Price }
func receiptOf(price int64) Receipt { return Receipt{price} }

// edit is a release, and how the earlier members take it.
type edit struct {
	name    string
	release func() release
	named   string // by rafttest.Schema; empty: no other release can notice the edit
	novel   call   // what only this release is asked; no result of it may have a zero
	refuses int    // when the canary may refuse its data
	// withdraws says that orders fail while the canary is a member, because it could not apply them.
	withdraws bool
	always    string // the shape in which it runs without -all-edits
}

// When a canary may refuse its data.
const (
	never = iota
	withSnapshot
	withLog
	anyData
)

var edits = []edit{
	{name: "add-command", named: "command refund is new", novel: call{"refund", "5"},
		release: func() release {
			p := shop(book)
			command(p, "refund", func(s *state, n int64) (int64, error) {
				book(&s.Books, -n)
				return n, nil
			})
			return p
		}},
	{name: "add-argument", named: "command order argument.Tip is new", always: "cluster",
		novel: call{"order", `{"Price":1,"Tip":2}`},
		release: func() release {
			type Order struct{ Price, Tip int64 }
			return order(func(o Order) int64 { return o.Price + o.Tip }, receiptOf, errFree)
		}},
	{name: "rename-argument", named: "command order argument.Price is gone", refuses: withLog,
		withdraws: true, novel: call{"order", `{"Cents":1}`},
		release: func() release {
			type Order struct{ Cents int64 }
			return order(func(o Order) int64 { return o.Cents }, receiptOf, errFree)
		}},
	{name: "remove-command", named: "command order is gone", refuses: withLog, withdraws: true,
		release: func() release {
			p := shop(book)
			delete(p.methods, "order")
			return p
		}},
	{name: "add-field", named: "state.Books.Last is new", always: "group",
		release: func() release {
			type More struct {
				Books
				Last int64
			}
			return shop(func(b *More, price int64) { book(&b.Books, price); b.Last = price })
		}},
	{name: "rename-field", named: "state.Books.Revenue is gone, and state.Books.Sales is new",
		refuses: withSnapshot,
		release: func() release {
			type Books struct {
				Sales int64
				Units int32
			}
			return shop(func(b *Books, n int64) { b.Sales, b.Units = b.Sales+n, b.Units+int32(n) })
		}},
	{name: "reorder-fields",
		release: func() release {
			type Ledger struct {
				Units   int32
				Revenue int64
			}
			return shop(func(b *Ledger, n int64) { b.Revenue, b.Units = b.Revenue+n, b.Units+int32(n) })
		}},
	{name: "widen-integer", named: "state.Books.Units has changed from int32 to int64",
		release: func() release {
			type Books struct{ Revenue, Units int64 }
			return shop(func(b *Books, n int64) { b.Revenue, b.Units = b.Revenue+n, b.Units+n })
		}},
	{name: "narrow-integer", named: "state.Books.Revenue has changed from int64 to int32",
		refuses: withSnapshot,
		release: func() release {
			type Books struct{ Revenue, Units int32 }
			return shop(func(b *Books, n int64) {
				b.Revenue, b.Units = b.Revenue+int32(n), b.Units+int32(n)
			})
		}},
	{name: "change-type", named: "state.Books.Revenue has changed from int64 to string",
		refuses: withSnapshot,
		release: func() release {
			type Books struct {
				Revenue string
				Units   int32
			}
			return shop(func(b *Books, n int64) { b.Revenue, b.Units = fmt.Sprint(n), b.Units+int32(n) })
		}},
	{name: "remove-field", named: "state.Books.Units is gone", refuses: withSnapshot,
		always: "cluster",
		release: func() release {
			type Books struct{ Revenue int64 }
			return shop(func(b *Books, n int64) { b.Revenue += n })
		}},
	{name: "add-to-result", named: "command order result.Tax is new",
		release: func() release {
			type Receipt struct{ Price, Tax int64 }
			return order(priceOf, func(n int64) Receipt { return Receipt{n, n / 5} }, errFree)
		}},
	{name: "add-query", named: "query revenue is new", novel: call{"revenue", "{}"},
		release: func() release {
			p := shop(book)
			query(p, "revenue", func(s *state, _ none) (int64, error) { return s.Books.Revenue, nil })
			return p
		}},
	{name: "change-query", named: "query report result.Revenue is new", novel: call{"report", "{}"},
		release: func() release {
			type Report struct{ Visits, Revenue int64 }
			p := shop(book)
			query(p, "report", func(s *state, _ none) (Report, error) {
				return Report{s.Visits, s.Books.Revenue}, nil
			})
			return p
		}},
	{name: "reword-error", named: `error "nothing is free" is gone`,
		release: func() release { return order(priceOf, receiptOf, errors.New("a price is needed")) }},
	{name: "change-codec", named: "codec has changed", refuses: anyData,
		release: func() release { return shop(book, typed.Codec(json.Marshal, json.Unmarshal)) }},
}
