package typed_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"time"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
	"github.com/jraft-go/jraft/typed"
)

// readme:begin

// Bank is the replicated state.
type Bank struct{ Balances typed.Map[string, int] }

type Payment struct {
	From, To string
	Amount   int
}

var ErrFunds = errors.New("insufficient funds")

// Pay is a command. It returns what the payer has left.
func (b *Bank) Pay(_ raft.Entry, p Payment) (int, error) {
	if err := errors.Join(b.book(p.To, p.Amount), b.book(p.From, -p.Amount)); err != nil {
		return 0, err // neither booking remains
	}
	return b.Balance(p.From)
}

func (b *Bank) book(name string, amount int) error {
	return b.Balances.Update(name, func(balance *int) error {
		*balance += amount
		if *balance < 0 && name != "mint" {
			return fmt.Errorf("%s: %w", name, ErrFunds)
		}
		return nil
	})
}

// Balance is a query.
func (b *Bank) Balance(name string) (int, error) {
	balance, _ := b.Balances.Get(name)
	return balance, nil
}

var (
	bank    = typed.New[Bank]()
	pay     = typed.Command(bank, "pay", (*Bank).Pay, typed.Errors(ErrFunds))
	balance = typed.Query(bank, "balance", (*Bank).Balance)
)

// readme:end

func Example() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	n, stop := start(bank.NewMachine())
	defer stop()

	if _, err := pay.Do(ctx, n, Payment{"mint", "ann", 100}); err != nil {
		log.Fatal(err)
	}
	left, err := pay.Do(ctx, n, Payment{"ann", "bob", 30})
	fmt.Println(left, err)

	_, err = pay.Do(ctx, n, Payment{"bob", "ann", 50})
	fmt.Println(err, errors.Is(err, ErrFunds))

	fmt.Println(balance.Do(ctx, n, "bob"))
	// Output:
	// 70 <nil>
	// bob: insufficient funds true
	// 30 <nil>
}

// start starts a group of one member.
func start(machine fsm.StateMachine) (n *node.Node, stop func()) {
	dir, err := os.MkdirTemp("", "example")
	if err != nil {
		log.Fatal(err)
	}
	network := transport.NewNetwork(1).Transport("n1:1")
	n, err = node.Start(node.Options{
		ID: "n1", Dir: dir, Transport: network, Peers: []raft.Peer{{ID: "n1", Addr: "n1:1"}},
		StateMachine: machine, // and Version: app.Version(), once a command has typed.Since
	})
	if err != nil {
		log.Fatal(err)
	}
	return n, func() {
		err := errors.Join(n.Stop(context.Background()), network.Close(), os.RemoveAll(dir))
		if err != nil {
			log.Fatal(err)
		}
	}
}

func ExampleKey() {
	ctx := context.Background()
	n, stop := start(bank.NewMachine())
	defer stop()

	for range 3 { // a client that gets no answer, and retries
		if _, err := pay.Do(ctx, n, Payment{"mint", "ann", 100}, typed.Key("salary-may")); err != nil {
			log.Fatal(err)
		}
	}
	fmt.Println(balance.Do(ctx, n, "ann"))

	_, err := pay.Do(ctx, n, Payment{"mint", "ann", 200}, typed.Key("salary-may"))
	fmt.Println(errors.Is(err, typed.ErrKeyReused))
	// Output:
	// 100 <nil>
	// true
}

func ExampleQueryOf_Watch() {
	ctx := context.Background()
	n, stop := start(bank.NewMachine())
	defer stop()

	for amount, err := range balance.Watch(ctx, n, "ann") {
		if err != nil {
			log.Fatal(err)
		}
		fmt.Println(amount)
		if amount >= 20 {
			break
		}
		if _, err := pay.Do(ctx, n, Payment{"mint", "ann", 10}); err != nil {
			log.Fatal(err)
		}
	}
	// Output:
	// 0
	// 10
	// 20
}
