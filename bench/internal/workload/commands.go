package workload

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"
)

// These kinds of load write a different command each time, because a repeated command would compress to nearly nothing.
const (
	KindJSON   = "JSON"
	KindRandom = "random bytes"
)

// commandPool hands out prepared commands in turn, so that making them is not measured.
type commandPool struct {
	// commands is far larger in total than a compressor's window, so reusing the commands does not improve compression.
	commands [8192][]byte
	taken    atomic.Uint32
}

// commandPools has the prepared commands for the JSON workload and for the random workload. The random commands have
// the same sizes as the JSON commands.
var commandPools = map[string]func() *commandPool{
	KindJSON: sync.OnceValue(newOrders),
	KindRandom: sync.OnceValue(func() *commandPool {
		p, chance := newOrders(), rand.NewChaCha8([32]byte{})
		for _, command := range p.commands {
			_, _ = chance.Read(command)
		}
		return p
	}),
}

func (p *commandPool) next() []byte { return p.commands[p.taken.Add(1)%uint32(len(p.commands))] }

// MeanJSONBytes returns the mean size of the commands of KindJSON, which is also that of KindRandom.
func MeanJSONBytes() (n int) {
	p := commandPools[KindJSON]()
	for _, command := range p.commands {
		n += len(command)
	}
	return n / len(p.commands)
}

// shopOrder is the command of a web shop, with random ids and amounts.
type shopOrder struct {
	Type     string     `json:"type"`
	ID       string     `json:"order_id"`
	Customer int        `json:"customer_id"`
	Created  time.Time  `json:"created_at"`
	Currency string     `json:"currency"`
	Payment  string     `json:"payment_method"`
	Shipping string     `json:"shipping_method"`
	City     string     `json:"city"`
	Postcode string     `json:"postal_code"`
	Items    []shopItem `json:"items"`
}

type shopItem struct {
	SKU      string `json:"sku"`
	Quantity int    `json:"quantity"`
	Price    int    `json:"unit_price_cents"`
}

func newOrders() *commandPool {
	p, chance := new(commandPool), rand.New(rand.NewPCG(1, 1))
	oneOf := func(words ...string) string { return words[chance.IntN(len(words))] }
	for i := range p.commands {
		o := shopOrder{
			Type: "place_order", ID: fmt.Sprintf("%016x", chance.Uint64()), Customer: chance.IntN(1e6),
			Created: time.UnixMilli(1.8e12 + int64(i)).UTC(), Currency: oneOf("EUR", "USD", "GBP"),
			Payment: oneOf("credit_card", "invoice", "bank_transfer"), Shipping: oneOf("standard", "express", "pickup"),
			City:     oneOf("Lisbon", "Chicago", "Hamburg", "Leeds", "Lyon", "Denver", "Turin", "Utrecht"),
			Postcode: fmt.Sprintf("%05d", chance.IntN(1e5)),
		}
		for range 1 + chance.IntN(5) {
			o.Items = append(o.Items,
				shopItem{fmt.Sprintf("SKU-%05d", chance.IntN(1e5)), 1 + chance.IntN(4), 100*chance.IntN(200) + 99})
		}
		p.commands[i], _ = json.Marshal(o)
	}
	return p
}
