package careless

import (
	"context"
	"errors"
	"time"
	_ "time/tzdata" // the zone must not depend on the machine

	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/test/internal/table"
	"github.com/jraft-go/jraft/typed"
)

// books is the state of the typed programs. Its author has read no warning of the manual.
type books struct {
	Marks typed.Map[int, string]
	// Due is the end of a subscription.
	Due time.Time
	// PayAt is when a payment goes into Payments. It is zero if none is planned.
	PayAt    time.Time
	Payments typed.Log[string]
}

// order is the only command. It records its mark, and then does what Then says.
type order struct {
	Mark string
	Then sequel
}

type sequel int

const (
	succeed sequel = iota
	refuse
	crash
	subscribeInBerlin
	renew
	planPayment
	cancelPayment
)

const paymentDelay = time.Minute

func (b *books) apply(e raft.Entry, o order) (struct{}, error) {
	b.Marks.Set(b.Marks.Len(), o.Mark)
	switch o.Then {
	case refuse:
		return struct{}{}, errors.New("insufficient funds")
	case crash:
		panic("a defect of the command")
	case subscribeInBerlin:
		berlin, err := time.LoadLocation("Europe/Berlin")
		if err != nil {
			return struct{}{}, err
		}
		// In UTC it is still February, and summer time begins within the month.
		b.Due = time.Date(2027, time.March, 1, 0, 0, 0, 0, berlin)
	case renew:
		b.Due = b.Due.AddDate(0, 1, 0)
	case planPayment:
		b.PayAt = e.Time.Add(paymentDelay)
	case cancelPayment:
		b.PayAt = time.Time{}
	}
	return struct{}{}, nil
}

// view is the result of the only query.
type view struct {
	Marks []string
	Due   time.Time
}

func (b *books) view(struct{}) (view, error) {
	v := view{Due: b.Due}
	for _, mark := range b.Marks.All() {
		v.Marks = append(v.Marks, mark)
	}
	return v, nil
}

// booksApp is the program of one process.
type booksApp struct {
	*typed.App[books]
	apply *typed.CommandOf[order, struct{}]
	view  *typed.QueryOf[struct{}, view]
}

// newBooksApp returns a program that counts its payments in the deployment.
func newBooksApp(d *deployment) booksApp {
	app := typed.New[books]()
	typed.Alarm(app, "pay", func(b *books) time.Time { return b.PayAt }, func(b *books, e raft.Entry) {
		b.PayAt = time.Time{}
		b.Payments.Append(e, "account", "pay 100")
	})
	typed.Feed(app, "payments", func(b *books) *typed.Log[string] { return &b.Payments }).
		Deliver("bank", func(_ context.Context, _ string, events []typed.Event[string]) error {
			d.payments.Add(int32(len(events)))
			return nil
		})
	return booksApp{app, typed.Command(app, "apply", (*books).apply), typed.Query(app, "view", (*books).view)}
}

// bookkeeper is a typed program.
type bookkeeper interface {
	place(context.Context, order) error
	look(context.Context) (view, error)
}

// typedCalls implements the writes and reads of a typed program.
type typedCalls struct{ bookkeeper }

func (c typedCalls) write(ctx context.Context, i table.Item) error {
	return c.place(ctx, order{Mark: i.Mark})
}

func (c typedCalls) read(ctx context.Context) ([]string, error) {
	v, err := c.look(ctx)
	return v.Marks, err
}
