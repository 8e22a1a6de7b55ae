package tenants

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/anishathalye/porcupine"

	"github.com/jraft-go/jraft/internal/test/launch"
	"github.com/jraft-go/jraft/raft"
)

var (
	// lasting tenants exist from the start to the end.
	lasting = []string{"acme", "bolt", "cask", "dune", "echo", "fern", "gale", "hive"}
	// passing tenants are created and deleted all the time.
	passing = []string{"xeno", "yarn", "zinc"}
)

const clientCount = 8

// clients are the load on a site, and keep its history.
type clients struct {
	*site
	began    time.Time
	requests atomic.Int64
	stop     func()
	// sleeper gets no creations and deletions. They have no keys, so one that waits in a frozen
	// process would take effect when its client has long gone on.
	sleeper *process
	frozen  atomic.Bool

	mu        sync.Mutex
	histories map[string][]porcupine.Operation // by tenant
	served    map[route]bool                   // since the last call of awaitService
	deletions int                              // likewise
}

// route is a tenant, as a process serves it.
type route struct {
	tenant  string
	through raft.PeerID
}

// client sends one request at a time, each through a process of its choice.
type client struct {
	*clients
	id   int
	dice *rand.Rand
}

// startClients creates the lasting tenants, and starts the load.
func startClients(s *site, sleeper *process) *clients {
	ctx, cancel := context.WithCancel(s.t.Context())
	var running sync.WaitGroup
	all := &clients{site: s, began: time.Now(), stop: func() { cancel(); running.Wait() },
		sleeper: sleeper, histories: map[string][]porcupine.Operation{}, served: map[route]bool{}}
	s.t.Cleanup(all.stop)
	for _, name := range lasting {
		all.client(0).do(name, request{verb: create})
	}
	for i := range clientCount {
		running.Go(func() { all.client(i).work(ctx) })
	}
	for i, name := range passing {
		running.Go(func() { all.client(clientCount+i).churn(ctx, name) })
	}
	return all
}

func (all *clients) client(id int) client {
	return client{all, id, rand.New(rand.NewPCG(*seed, uint64(id)))}
}

func (c client) pause(limit time.Duration) {
	time.Sleep(time.Duration(c.dice.Int64N(int64(limit))))
}

// work passes jobs through the queues of all tenants, whether they exist or not.
func (c client) work(ctx context.Context) {
	for ; ctx.Err() == nil; c.pause(100 * time.Millisecond) {
		name := pick(c.dice, lasting)
		if c.dice.IntN(4) == 0 {
			name = pick(c.dice, passing)
		}
		added := c.enqueue(name)
		c.do(name, request{verb: list})
		if added.outcome == done && c.dice.IntN(10) > 0 {
			c.do(name, request{ack, job{ID: added.jobs[0].ID}})
		}
	}
}

// churn creates and deletes a tenant, and uses it right after each. In the end it does not exist.
func (c client) churn(ctx context.Context, name string) {
	for ctx.Err() == nil {
		for _, v := range []verb{create, remove} {
			c.do(name, request{verb: v})
			c.enqueue(name)
			c.do(name, request{verb: list})
			c.pause(2 * time.Second)
		}
	}
}

func (c client) enqueue(name string) result {
	return c.do(name, request{enqueue, job{Payload: fmt.Sprint("job-", c.requests.Add(1))}})
}

// do repeats a request, with one key, until it has an answer. It gives up a write to a passing
// tenant that may have happened: the next tenant of that name would not know its key.
func (c client) do(name string, r request) result {
	op := porcupine.Operation{ClientId: c.id, Input: r, Call: int64(time.Since(c.began))}
	key := fmt.Sprint("key-", c.requests.Add(1))
	risky := (r.verb == enqueue || r.verb == ack) && slices.Contains(passing, name)
	for deadline := time.Now().Add(launch.Patience); ; c.pause(50 * time.Millisecond) {
		p := pick(c.dice, c.running())
		if p == c.sleeper && (r.verb == create || r.verb == remove || c.shuns()) {
			continue
		}
		answer := c.send(p, r.method(), r.path(name), key)
		got, err := interpret(r, answer)
		if err == nil && got.outcome == unknown && time.Now().After(deadline) {
			err = fmt.Errorf("there is no answer within %v", launch.Patience)
		}
		if err != nil {
			c.t.Errorf("%v of %s through %s: %v: %v", r, name, p.id, err, answer)
		}
		if got.outcome != unknown || c.t.Failed() ||
			(risky && answer.status != http.StatusServiceUnavailable) {
			op.Output, op.Return = got, int64(time.Since(c.began))
			c.record(route{name, p.id}, op)
			return got
		}
	}
}

// shuns reports whether the client keeps away from the sleeper, as behind a load balancer. One
// client does not, so that requests wait in the frozen process.
func (c client) shuns() bool { return c.frozen.Load() && c.id > 0 }

func (r request) method() string {
	return map[verb]string{
		create: "PUT", remove: "DELETE", enqueue: "POST", ack: "DELETE", list: "GET"}[r.verb]
}

func (r request) path(name string) string {
	return "/tenants/" + name + map[verb]string{list: "/jobs",
		enqueue: "/jobs?payload=" + r.job.Payload, ack: fmt.Sprint("/jobs/", r.job.ID)}[r.verb]
}

// interpret returns an error for a response that no fault explains.
func interpret(r request, answer response) (result, error) {
	switch answer.status {
	case 0, http.StatusServiceUnavailable, http.StatusGatewayTimeout:
		return result{outcome: unknown}, nil
	case http.StatusNotFound:
		if strings.Contains(answer.body, "no such job") {
			return result{outcome: noJob}, nil
		}
		return result{outcome: noTenant}, nil
	case http.StatusOK:
	default:
		return result{outcome: unknown}, fmt.Errorf("the status is %d", answer.status)
	}
	got := result{outcome: done}
	switch r.verb {
	case create, remove:
		return got, nil
	case enqueue, ack:
		answer.body = "[" + answer.body + "]"
	}
	err := json.Unmarshal([]byte(answer.body), &got.jobs)
	return got, err
}

func (all *clients) record(at route, op porcupine.Operation) {
	all.mu.Lock()
	defer all.mu.Unlock()
	all.histories[at.tenant] = append(all.histories[at.tenant], op)
	if op.Output.(result).outcome != done {
		return
	}
	switch op.Input.(request).verb {
	case enqueue, ack:
		all.served[at] = true
	case remove:
		all.deletions++
	}
}

// awaitService waits until each of the processes has served a write of every lasting tenant, and
// passing ones have come and gone. So a history can't pass for lack of traffic.
func (all *clients) awaitService(when string, processes []*process) {
	all.t.Helper()
	all.mu.Lock()
	all.served, all.deletions = map[route]bool{}, 0
	all.mu.Unlock()
	all.await("every tenant is served "+when, func() error {
		all.mu.Lock()
		defer all.mu.Unlock()
		for _, p := range processes {
			for _, name := range lasting {
				if !all.served[route{name, p.id}] {
					return fmt.Errorf("%s has not served %s", p.id, name)
				}
			}
		}
		if all.deletions <= len(passing) {
			return fmt.Errorf("only %d tenants were deleted", all.deletions)
		}
		return nil
	})
}

func pick[T any](dice *rand.Rand, list []T) T { return list[dice.IntN(len(list))] }
