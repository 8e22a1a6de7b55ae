package sofajraft

import (
	"context"
	"sync"
	"time"

	"github.com/jraft-go/jraft/contrib/sofajraft/internal/bridge"
	"github.com/jraft-go/jraft/contrib/sofajraft/internal/wire"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// group runs the [bridge.Bridge] of one member, and provides its clock, its network calls and its snapshot files.
type group struct {
	t      *Transport
	member transport.Member
	epoch  time.Time
	depot  *depot
	life   context.Context // canceled when the member is unregistered
	end    context.CancelFunc
	wg     sync.WaitGroup

	// mu guards the following fields. It is also held while messages are delivered and RPCs are queued, which preserves
	// their order.
	mu       sync.Mutex
	bridge   *bridge.Bridge
	timer    *time.Timer
	served   uint64
	answers  map[uint64]chan wire.Message
	endFetch context.CancelFunc // cancels the latest snapshot fetch
	node     *node.Node         // set by ServeCLI; if nil, calls of CliService are rejected
	jobs     []*job             // the admin requests sent to Java leaders, oldest first
}

func newGroup(t *Transport, m transport.Member) (*group, error) {
	b, err := bridge.New(bridge.Options{Member: m, Addr: t.addr, ElectionTimeout: t.o.ElectionTimeout})
	if err != nil {
		return nil, err
	}
	d, err := openDepot(t.o.Dir, m)
	if err != nil {
		return nil, err
	}
	g := &group{t: t, member: m, epoch: time.Now(), depot: d, bridge: b,
		answers: map[uint64]chan wire.Message{}, endFetch: func() {}}
	g.life, g.end = context.WithCancel(context.Background())
	g.timer = time.AfterFunc(time.Hour, func() { g.run((*bridge.Bridge).Tick) })
	return g, nil
}

func (g *group) close() error {
	g.end()
	g.mu.Lock()
	g.timer.Stop()
	g.mu.Unlock()
	g.wg.Wait()
	return g.depot.close()
}

func (g *group) now() time.Duration { return time.Since(g.epoch) }

// run passes an input to the bridge, and executes the resulting output.
func (g *group) run(input func(b *bridge.Bridge, now time.Duration)) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.life.Err() != nil {
		return
	}
	input(g.bridge, g.now())
	out := g.bridge.Take()
	for _, err := range out.Problems {
		g.t.o.Logger.Error("sofajraft: problem with a member of sofa-jraft", "group",
			string(g.member.Group), "error", err)
	}
	for _, a := range out.Answers {
		if ch := g.answers[a.ID]; ch != nil {
			ch <- a.Response
			delete(g.answers, a.ID)
		}
	}
	for i := range out.Calls {
		g.call(&out.Calls[i])
	}
	for _, f := range out.Fetches {
		g.endFetch() // the new snapshot supersedes any earlier fetch
		ctx, cancel := context.WithCancel(g.life)
		g.endFetch = cancel
		g.wg.Go(func() { g.fetch(ctx, f) })
	}
	if len(out.Messages) > 0 {
		g.t.Deliver(out.Messages)
	}
	if at, ok := g.bridge.Deadline(); ok {
		g.timer.Reset(max(at-g.now(), 0))
	}
}

// send gives the bridge a message of this member.
func (g *group) send(addr string, m *raft.Message) {
	g.run(func(b *bridge.Bridge, now time.Duration) { b.Send(now, addr, m) })
}

// serve passes another member's call to the bridge, and waits for the response.
func (g *group) serve(ctx context.Context, request wire.Message) (wire.Message, error) {
	answer := make(chan wire.Message, 1)
	var id uint64
	g.run(func(b *bridge.Bridge, now time.Duration) {
		g.served++
		id = g.served
		g.answers[id] = answer
		b.Serve(now, id, request)
	})
	select {
	case r := <-answer:
		return r, nil
	case <-ctx.Done():
	case <-g.life.Done():
		return nil, context.Canceled
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.bridge.Cancel(id)
	delete(g.answers, id)
	return nil, ctx.Err()
}

// call starts a call to another member without waiting for it. Ordered calls are queued while g.mu is held, which
// preserves their order.
func (g *group) call(c *bridge.Call) {
	id := c.ID
	returned := func(r wire.Message) {
		g.run(func(b *bridge.Bridge, now time.Duration) { b.Returned(now, id, r) })
	}
	if c.Snapshot != nil {
		g.wg.Go(func() { returned(g.offer(c)) })
		return
	}
	ctx, cancel := context.WithTimeout(g.life, c.Timeout)
	x := &exchange{ctx: ctx, method: c.Method, request: wire.Encode(c.Request), returned: returned}
	g.wg.Add(1)
	x.done = func() {
		cancel()
		g.wg.Done()
	}
	if c.Ordered {
		g.t.links.to(c.Addr).enqueue(x)
		return
	}
	go func() {
		l := g.t.links.to(c.Addr)
		l.finish(x, l.begin(x))
	}()
}
