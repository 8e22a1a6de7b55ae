package client_test

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/client"
	"github.com/jraft-go/jraft/internal/test/slow"
)

const ms = time.Millisecond

// paced is members that answer after their own delay, plus the duration in the request's query.
type paced struct {
	t         *testing.T
	hosts     []string
	transport *client.Transport

	mu     sync.Mutex
	delays map[string]time.Duration
	down   map[string]bool
	got    map[string]int
	// answer, unless it is nil, returns the status of a request, and how long its route takes.
	answer func(host string) (int, time.Duration)
}

func newPaced(t *testing.T, members int) *paced {
	p := &paced{t: t, delays: map[string]time.Duration{}, down: map[string]bool{}}
	var urls []string
	for i := range members {
		p.hosts, urls = append(p.hosts, fmt.Sprint("n", i+1)), append(urls, fmt.Sprint("http://n", i+1))
	}
	p.transport = client.New(urls...)
	p.transport.Base = p
	p.transport.Seed(1)
	return p
}

func (p *paced) RoundTrip(r *http.Request) (*http.Response, error) {
	if p.down[r.URL.Host] {
		return &http.Response{StatusCode: 502}, nil
	}
	status := 200
	work, _ := time.ParseDuration(r.URL.RawQuery)
	p.mu.Lock()
	p.got[r.URL.Host]++
	if p.answer != nil {
		status, work = p.answer(r.URL.Host)
	}
	p.mu.Unlock()
	time.Sleep((p.delays[r.URL.Host] + work).Truncate(time.Microsecond))
	return &http.Response{StatusCode: status}, nil
}

// send lets each caller send that many requests, and returns how many each member has got.
func (p *paced) send(method string, callers, requests int, pause time.Duration, work func(i int) time.Duration) map[string]int {
	p.got = map[string]int{}
	var all sync.WaitGroup
	for caller := range callers {
		all.Go(func() {
			// No two callers ever wake at the same time, so the scheduler can't change the outcome.
			time.Sleep(time.Duration(caller))
			for i := range requests {
				p.mu.Lock()
				r, _ := http.NewRequest(method, "/?"+work(i).String(), nil)
				p.mu.Unlock()
				_, err := p.transport.RoundTrip(r)
				assert.NoError(p.t, err)
				time.Sleep(pause)
			}
		})
	}
	all.Wait()
	sent := 0
	for _, count := range p.got {
		sent += count
	}
	require.Equal(p.t, callers*requests, sent, "each request is sent once, and there is no probe")
	return p.got
}

func quickWork(int) time.Duration { return 2 * ms }

func TestTheClientLeavesASlowMemberAndReturns(t *testing.T) {
	for _, method := range []string{"GET", "POST"} {
		synctest.Test(t, func(t *testing.T) {
			p := newPaced(t, 3)
			p.delays["n3"] = 400 * ms
			require.LessOrEqual(t, p.send("GET", 1, 1000, 0, quickWork)["n3"], 22)
			require.Zero(t, p.send("POST", 1, 30, 0, quickWork)["n3"])

			p.delays["n3"] = 0
			p.send(method, 1, 200, 100*ms, quickWork)
			require.Equal(t, 10, p.send(method, 1, 30, 0, quickWork)["n3"])
		})
	}
}

func TestASlowMemberServesWhenTheOthersFail(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPaced(t, 3)
		p.delays["n3"] = 400 * ms
		p.send("GET", 1, 100, 0, quickWork)
		p.down["n1"], p.down["n2"] = true, true
		require.Equal(t, 30, p.send("GET", 1, 30, 0, quickWork)["n3"])
	})
}

func TestASpikeMovesNoRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPaced(t, 3)
		p.delays["n3"] = 100 * ms
		require.InDelta(t, 100, p.send("GET", 30, 10, 0, quickWork)["n3"], 1)
	})
}

// Members become slow and recover, under various mixes of requests. Once the client has had time to notice, the members
// that are slower than others get few requests, and the rest share theirs.
func TestChoiceOfMembersUnderSlowness(t *testing.T) {
	slow.Test(t)
	for seed := range uint64(16) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				chance, jitter := rand.New(rand.NewPCG(seed, 0)), rand.New(rand.NewPCG(seed, 1))
				members, callers := 2+chance.IntN(4), 1+2*chance.IntN(2)
				onlyIf := func(is bool, d time.Duration) time.Duration { return map[bool]time.Duration{true: d}[is] }
				work := []func(int) time.Duration{
					quickWork,
					func(int) time.Duration { return time.Duration(jitter.ExpFloat64() * float64(10*ms)) },
					// A slow route is in step with the rotation.
					func(i int) time.Duration { return ms + onlyIf(i%members == 0, time.Second) },
					// A third of the requests are long polls.
					func(int) time.Duration { return ms + onlyIf(jitter.IntN(3) == 0, 10*time.Second) },
				}[seed%4]
				p, requests := newPaced(t, members), 600
				for step := range 4 {
					slowOnes := []int{0, 1, 1, members - 1, members}[chance.IntN(5)]
					for rank, i := range chance.Perm(members) {
						p.delays[p.hosts[i]] = onlyIf(rank < slowOnes, 400*ms)
					}
					p.send("GET", callers, requests/callers, time.Second, work)
					got := p.send("GET", callers, requests/callers, 10*ms, work)
					for _, host := range p.hosts {
						replay := fmt.Sprintf("%s in step %d: %v; replay: go test ./client -run '%s$'", host, step, got, t.Name())
						if p.delays[host] > 0 && slowOnes < members {
							require.Less(t, got[host], requests/members*2/3, replay)
						} else if slowOnes == 0 && seed%4 == 2 {
							require.InDelta(t, requests/members, got[host], 3, replay)
						} else {
							require.Greater(t, got[host], requests/members*3/4, replay)
						}
					}
				}
			})
		})
	}
}
