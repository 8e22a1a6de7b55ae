package main

import (
	"fmt"
	"math/rand/v2"

	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/typed"
)

// shop is the state of the measured application.
type shop struct{ Orders typed.Map[string, order] }

type order struct {
	Receipt, Note    string
	Customer, Amount int
}

const customers, pageSize = 1000, 100

var (
	app        = typed.New[shop](typed.Isolated())
	_          = typed.Index[string](app, "receipt", orders, "Receipt", typed.Unique())
	byCustomer = typed.Index[int](app, "customer", orders, "Customer")

	insert = typed.Command(app, "insert", (*shop).insert)
	pay    = typed.Command(app, "pay", (*shop).pay)
	get    = typed.Query(app, "get", (*shop).get)
	page   = typed.Query(app, "page", (*shop).page)
	report = typed.Query(app, "report", (*shop).report)
)

func orders(s *shop) *typed.Map[string, order] { return &s.Orders }

// keyOf scatters consecutive numbers over all keys.
func keyOf(number int) string { return fmt.Sprintf("%016x", uint64(number)*0x9e3779b97f4a7c15) }

type numbers struct{ From, Before int }

func (s *shop) insert(_ raft.Entry, n numbers) (struct{}, error) {
	for i := n.From; i < n.Before; i++ {
		r := rand.NewPCG(uint64(i), 1)
		s.Orders.Set(keyOf(i), order{Receipt: fmt.Sprintf("%016x", r.Uint64()), Customer: i % customers,
			Note: fmt.Sprintf("%x%x%x%x%x%x", r.Uint64(), r.Uint64(), r.Uint64(), r.Uint64(), r.Uint64(), r.Uint64())})
	}
	return struct{}{}, nil
}

func (s *shop) pay(_ raft.Entry, number int) (struct{}, error) {
	return struct{}{}, s.Orders.Update(keyOf(number), func(o *order) error {
		o.Amount++
		return nil
	})
}

func (s *shop) get(number int) (order, error) {
	o, _ := s.Orders.Get(keyOf(number))
	return o, nil
}

func (s *shop) page(customer int) (typed.Page[order], error) {
	return byCustomer.Page(s, typed.Equal(customer), "", pageSize)
}

func (s *shop) report(struct{}) (sum int, _ error) {
	for _, o := range s.Orders.All() {
		sum += o.Amount
	}
	return sum, nil
}
