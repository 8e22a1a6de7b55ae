package typed_test

import (
	"bytes"
	"fmt"
	"math"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/typed"
)

type (
	euroPrice struct {
		Item  string
		Euros float64
	}
	centPrice struct {
		Item  string
		Cents int64
	}
	// firstPrices is the state of the first release.
	firstPrices struct{ Euros typed.Map[string, float64] }
)

func (p *Prices) SetEuros(_ raft.Entry, price euroPrice) (none, error) {
	p.Euros.Set(price.Item, price.Euros)
	return none{}, nil
}

// readme:begin

type Prices struct {
	Euros typed.Map[string, float64] // the old form, which only the old command writes
	Cents typed.Map[string, int64]
}

// SetCents is the new command.
func (p *Prices) SetCents(_ raft.Entry, price centPrice) (struct{}, error) {
	p.Euros.Delete(price.Item)
	p.Cents.Set(price.Item, price.Cents)
	return struct{}{}, nil
}

// Price reads both forms. An old value is the later one, because SetCents deletes it.
func (p *Prices) Price(item string) (int64, error) {
	if euros, ok := p.Euros.Get(item); ok {
		return int64(math.Round(euros * 100)), nil
	}
	cents, _ := p.Cents.Get(item)
	return cents, nil
}

// NextConversion says that the alarm is overdue while old values are left.
func (p *Prices) NextConversion() time.Time {
	if p.Euros.Len() > 0 {
		return time.Unix(0, 0)
	}
	return time.Time{}
}

// Convert moves a thousand values at a time, so that other commands don't wait for long.
func (p *Prices) Convert(raft.Entry) {
	moved := 0
	for item := range p.Euros.All() {
		cents, _ := p.Price(item)
		p.Cents.Set(item, cents)
		p.Euros.Delete(item)
		moved++
		if moved == 1000 {
			break
		}
	}
}

var (
	prices   = typed.New[Prices](typed.Isolated())
	setEuros = typed.Command(prices, "set", (*Prices).SetEuros)
	setCents = typed.Command(prices, "set-cents", (*Prices).SetCents, typed.Since(2),
		typed.Fallback(setEuros,
			func(p centPrice) (euroPrice, bool) { return euroPrice{p.Item, float64(p.Cents) / 100}, true },
			func(struct{}) struct{} { return struct{}{} }))
	getPrice = typed.Query(prices, "price", (*Prices).Price)
	_        = typed.Alarm(prices, "convert", (*Prices).NextConversion, (*Prices).Convert, typed.Since(2))
)

// readme:end

// TestChangeOfAStoredType follows the steps in docs/service/CHANGE_YOUR_PROGRAM.md.
func TestChangeOfAStoredType(t *testing.T) {
	first := typed.New[firstPrices]()
	set := typed.Command(first, "set", func(p *firstPrices, _ raft.Entry, price euroPrice) (none, error) {
		p.Euros.Set(price.Item, price.Euros)
		return none{}, nil
	})
	synctest.Test(t, func(t *testing.T) {
		ctx := t.Context()
		g := newReleases(t, first.NewMachine)
		for i := range 3 {
			must(set.Do(ctx, g.Node("n1"), euroPrice{fmt.Sprint("item", i), 0.29}))
		}
		var backup bytes.Buffer
		must(g.Node("n1").Backup(ctx, &backup))
		requireConverted := func(item string, cents int64) {
			t.Helper()
			time.Sleep(20 * time.Second)
			require.Equal(t, cents, must(getPrice.Do(ctx, g.Node("n2"), item)))
			g.SameState()
			require.Zero(t, g.Machine("n1").(interface{ TypedState() any }).TypedState().(*Prices).Euros.Len())
		}

		g.deploy(prices.NewMachine, "n3")
		g.lead("n3")
		must(setCents.Do(ctx, g.Node("n3"), centPrice{"item1", 57}))
		require.EqualValues(t, 57, must(getPrice.Do(ctx, g.Node("n3"), "item1")))
		time.Sleep(70 * time.Second)
		require.Contains(t, warning(g.Node("n3"), "alarm-late"), "finish the upgrade")

		g.deploy(prices.NewMachine, "n1", "n2")
		requireConverted("item1", 57)

		require.NoError(t, g.Node("n1").Restore(ctx, &backup))
		requireConverted("item1", 29)
	})
}
