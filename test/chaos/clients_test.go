//go:build unix

package chaos

import (
	"context"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

const (
	// clientsPerMember are a plain writer, a writer in a session, and a reader. The reader goes on
	// while writes hang, which is when a stale read is most likely.
	clientsPerMember = 3
	// callsPerKey keeps the history of one register short enough to check, and to look at.
	callsPerKey = 300
)

// clients call every member of a group, and record what they see.
type clients struct {
	history
	g     *group
	epoch time.Time
	calls atomic.Int64
	stop  func()
}

// startClients starts clients whose reads are in one of the modes.
func startClients(g *group, modes ...node.ReadMode) *clients {
	ctx, cancel := context.WithCancel(g.t.Context())
	var wg sync.WaitGroup
	c := &clients{g: g, epoch: time.Now(), stop: func() { cancel(); wg.Wait() }}
	for client := range clientsPerMember * len(g.hosts) {
		wg.Go(func() {
			r := rand.New(rand.NewPCG(*seed, uint64(client)))
			for ctx.Err() == nil {
				c.call(client, drawCall(r, client, c.calls.Add(1), modes))
				time.Sleep(time.Duration(r.IntN(40)) * time.Millisecond)
			}
		})
	}
	return c
}

// drawCall returns the nth call of a run.
func drawCall(r *rand.Rand, client int, n int64, modes []node.ReadMode) Call {
	call := Call{Key: int(n/callsPerKey) + r.IntN(2), Mode: modes[r.IntN(len(modes))]}
	if role := client % clientsPerMember; role < 2 {
		call.Write, call.Session = n, role == 1
		if r.IntN(100) == 0 {
			call.Padding = make([]byte, r.IntN(200<<10))
		}
	}
	return call
}

func (c *clients) call(client int, call Call) (succeeded bool) {
	h := c.g.hosts[client/clientsPerMember]
	op := operation{client: client, write: call.Write, begin: time.Since(c.epoch)}
	switch err := h.call("Call", call, &op.answer); {
	case err != nil:
		op.answer = Answer{Failed: true, Outcome: raft.Unknown}
	case op.answer.Failed:
	case call.Write == 0:
		h.reads.Add(1)
	default:
		h.writes.Add(1)
	}
	op.end = time.Since(c.epoch)
	c.add(call.Key, op)
	return !op.answer.Failed
}

// finish stops the clients, reads every register on every member, and checks the history.
func (c *clients) finish() {
	c.stop()
	for i, h := range c.g.hosts {
		var state map[int]int64
		begin := time.Since(c.epoch)
		c.g.await(func() error { return h.call("State", None{}, &state) })
		for key := range c.byKey {
			c.add(key, operation{client: i * clientsPerMember, answer: Answer{Value: state[key]},
				begin: begin, end: time.Since(c.epoch)})
		}
	}
	require.NoError(c.g.t, c.check(c.g.dir))
}
