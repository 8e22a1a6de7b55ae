package grpcservice_test

import (
	"context"
	"crypto/tls"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/jraft-go/jraft/client"
	"github.com/jraft-go/jraft/internal/net/grpcwire"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/raft"
)

var seeds = flag.Int("seeds", 1, "the number of seeds of each history")

// history is a world with callers and faults. A seed fixes the draws, but not the order of goroutines.
type history struct {
	*world
	configs map[raft.PeerID]*tls.Config
	// repeats counts the attempts that were marked as retries.
	repeats atomic.Int64

	lock   sync.Mutex
	random *rand.Rand
	calls  []recorded
}

type recorded struct {
	method, name, reply string
	err                 error
}

func (h *history) draw(n int) int {
	h.lock.Lock()
	defer h.lock.Unlock()
	return h.random.IntN(n)
}

// playHistory runs callers beside faults, and checks the state. Before each fault, mode says whether a member has the interceptor.
func playHistory(t *testing.T, seed, steps int, mode func(step, member int) bool) *history {
	h := &history{world: newWorld(t), random: rand.New(rand.NewPCG(uint64(seed), 0)), configs: map[raft.PeerID]*tls.Config{}}
	h.intercept = func(ctx context.Context, p *process, method string, next func() error) error {
		if len(metadata.ValueFromIncomingContext(ctx, grpcwire.IsRetry)) > 0 {
			h.repeats.Add(1)
		}
		err := next()
		if method != grpcwire.DescribeMethod && h.draw(12) == 0 {
			p.cut() // the answer is lost
		}
		return err
	}
	for i, id := range ids {
		h.configs[id] = h.tlsOf(id)
		h.serve(id, mode(0, i), h.configs[id])
	}
	var stopped atomic.Bool
	var callers sync.WaitGroup
	for caller := range 4 {
		// A server without the interceptor lists no members, so the client is given all of them.
		conn := h.dialAll(h.tlsOf("app"))
		callers.Go(func() {
			for i := 0; !stopped.Load(); i++ {
				h.callOnce(conn, fmt.Sprint(caller, "-", i))
				time.Sleep(time.Duration(h.draw(400)) * time.Millisecond)
			}
		})
	}
	for step := range steps {
		for i, id := range ids {
			if appliesKeys := mode(step, i); appliesKeys != (h.process(addrOf(id)).service != nil) {
				h.serve(id, appliesKeys, h.configs[id])
			}
		}
		time.Sleep(3 * time.Second)
		h.fault()
	}
	stopped.Store(true)
	callers.Wait()
	h.check()
	return h
}

func (h *history) callOnce(conn *grpc.ClientConn, name string) {
	ctx, cancel := context.WithTimeout(h.t.Context(), 15*time.Second)
	defer cancel()
	r := recorded{method: []string{"One", "Two", "Map"}[h.draw(3)], name: name}
	r.reply, r.err = call(ctx, conn, r.method, name)
	h.lock.Lock()
	defer h.lock.Unlock()
	h.calls = append(h.calls, r)
}

// fault harms one member for a while, which may be longer than a call's deadline.
func (h *history) fault() {
	id, lasts := h.group.Leader(), time.Duration(1+h.draw(18))*time.Second
	if h.draw(3) == 0 {
		id = ids[h.draw(len(ids))]
	}
	p := h.process(addrOf(id))
	switch kind := h.draw(4); kind {
	case 0:
		p.stop()
		h.group.Crash(id)
		time.Sleep(lasts)
		h.group.Restart(id)
		h.serve(id, p.service != nil, h.configs[id])
	default:
		// The member loses its peers, its clients, or both.
		if kind != 1 {
			p.freeze(lasts)
		}
		if kind != 2 {
			h.group.Partition([]raft.PeerID{id}, slices.DeleteFunc(slices.Clone(ids), func(other raft.PeerID) bool { return other == id }))
		}
		time.Sleep(lasts)
		h.group.Heal()
	}
}

// check compares what each caller was told with the state.
func (h *history) check() {
	counts := h.counts()
	for _, r := range h.calls {
		names := []string{r.name}
		if r.method == "Two" {
			names = append(names, r.name+"/first")
		}
		for _, name := range names {
			switch {
			case r.err == nil:
				require.Equal(h.t, 1, counts[name], "%s %s was acknowledged", r.method, name)
				require.Equal(h.t, r.name, r.reply)
			case errors.Is(r.err, client.ErrNotApplied):
				require.Zero(h.t, counts[name], "%s %s: %v", r.method, name, r.err)
			default:
				require.LessOrEqual(h.t, counts[name], 1, "%s %s: %v", r.method, name, r.err)
				require.NotEqual(h.t, codes.Unavailable, status.Code(r.err), "that code invites a retry: %v", r.err)
			}
		}
	}
	require.Positive(h.t, h.repeats.Load(), "no answer was lost")
}

func eachSeed(t *testing.T, play func(t *testing.T, seed int)) {
	for seed := range *seeds {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) { synctest.Test(t, func(t *testing.T) { play(t, seed) }) })
	}
}

func TestHistoryWithLostAnswersFailsNoCall(t *testing.T) {
	slow.Test(t)
	eachSeed(t, func(t *testing.T, seed int) {
		for _, r := range playHistory(t, seed, 5, func(int, int) bool { return true }).calls {
			require.NoError(t, r.err, "%s %s", r.method, r.name)
		}
	})
}

func TestHistoryRollsTheInterceptorOutAndBack(t *testing.T) {
	slow.Test(t)
	eachSeed(t, func(t *testing.T, seed int) {
		upgraded := []int{0, 1, 2, 3, 2, 1, 0}
		h := playHistory(t, seed, len(upgraded), func(step, member int) bool { return (member+seed)%len(ids) < upgraded[step] })
		isUnknown := func(r recorded) bool { return status.Code(r.err) == codes.Unknown }
		require.True(t, slices.ContainsFunc(h.calls, isUnknown), "no server without keys has lost an answer")
	})
}
