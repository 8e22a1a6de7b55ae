package protections

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/jraft-go/jraft/client"
)

// service is everything that a seed decides about a client and its servers. The servers are models without a group,
// because the client's pace depends only on their statuses and times.
type service struct {
	servers []server
	// routes has the time of each route on the oldest machine.
	routes   []time.Duration
	deadline time.Duration
	requests []request
	// missShare is the share of the reads that ask for a record which does not exist.
	missShare float64
	// failure is nil if all servers work.
	failure *quickFailure
}

type server struct {
	roundTrip  time.Duration
	costFactor float64
	// workers is how many requests the server handles at once.
	workers int
}

type request struct {
	at, cost time.Duration
	isWrite  bool
	// misses is true if the right answer is 404.
	misses bool
}

// quickFailure makes one server answer all routes at once with a status, for instance because it has lost its database.
type quickFailure struct {
	from, until time.Duration
	server      int
	// status is 0 if the server refuses connections.
	status int
}

func drawService(seed uint64) *service {
	d := newDice(seed, forClient)
	s := &service{deadline: drawDeadline(d)}
	for range oneOf(d, 1, 1, 2, 4) {
		s.routes = append(s.routes, d.duration(ms, 200*ms))
	}
	count, rate, lasts := oneOf(d, 2, 3, 3, 3, 5), d.scale(10, 100), d.duration(20*second, 40*second)
	// In turns, the slowest route would keep each server's workers busy for at most maxBusyShare of their time.
	workers := 1 + int(rate/float64(count)*slices.Max(s.routes).Seconds()/maxBusyShare)
	workers *= oneOf(d, 1, 4, 100)
	near, hasRegions, isUnequal := d.duration(200*us, 3*ms), d.chance(0.3), d.chance(0.4)
	for range count {
		v := server{roundTrip: near, costFactor: 1, workers: workers}
		if hasRegions && d.chance(0.5) {
			v.roundTrip = d.duration(10*ms, 150*ms)
		}
		if isUnequal && d.chance(0.5) {
			v.costFactor = d.scale(0.1, 0.7)
		}
		s.servers = append(s.servers, v)
	}
	if d.chance(0.6) {
		s.failure = &quickFailure{from: oneOf(d, 0, d.duration(second, 10*second)), until: oneOf(d, patience, d.duration(12*second, lasts)),
			server: d.IntN(count), status: oneOf(d, 500, 500, 500, 403, 404, 429, 503, 0)}
	}
	writeShare, costsVary, gap := oneOf(d, 0, 0.1, 0.5), d.chance(0.5), times(second, 1/rate)
	for at := d.gap(gap); at < lasts; at += d.gap(gap) {
		r := request{at: at, cost: oneOf(d, s.routes...), isWrite: d.chance(writeShare)}
		if costsVary {
			r.cost = times(r.cost, d.between(0.5, 1.5))
		}
		s.requests = append(s.requests, r)
	}
	return s
}

// drawLookups draws a service with quick reads, many of which miss, as those of a cache do. One server is often far slower.
func drawLookups(seed uint64) *service {
	s, d := drawService(seed), newDice(seed, forLookups)
	s.missShare = oneOf(d, 0.5, 0.8, 0.9, 0.95, 0.98, 1)
	const speedup = 10
	for i := range s.routes {
		s.routes[i] /= speedup
	}
	for i, r := range s.requests {
		s.requests[i].cost, s.requests[i].misses = r.cost/speedup, !r.isWrite && d.chance(s.missShare)
	}
	if d.chance(0.7) {
		s.servers[d.IntN(len(s.servers))].roundTrip = d.duration(100*ms, 400*ms)
	}
	if d.chance(0.5) {
		s.failure = nil
	}
	return s
}

// play sends the requests. The caller must be in a bubble of testing/synctest.
func (s *service) play(configure func(*client.Transport)) *outcome {
	running := &runningService{service: s, began: time.Now()}
	var urls []string
	for i, v := range s.servers {
		urls = append(urls, "http://"+nameOf(i))
		running.busy = append(running.busy, make(chan struct{}, v.workers))
	}
	members := client.New(urls...)
	members.Base = running
	configure(members)
	o := &outcome{Calls: make([]result, len(s.requests))}
	var callers sync.WaitGroup
	for i, r := range s.requests {
		time.Sleep(r.at - time.Since(running.began))
		callers.Go(func() { o.Calls[i] = resultOf(time.Now(), r.send(members, s.deadline)) })
	}
	callers.Wait()
	members.CloseIdleConnections()
	running.handlers.Wait()
	return o
}

const workPath, missingPath = "/work", "/missing"

func (r request) send(members http.RoundTripper, deadline time.Duration) error {
	ctx, cancel := callContext(deadline)
	defer cancel()
	method, path, want := http.MethodGet, workPath, http.StatusOK
	if r.isWrite {
		method = http.MethodPost
	}
	if r.misses {
		path, want = missingPath, http.StatusNotFound
	}
	q, err := http.NewRequestWithContext(ctx, method, fmt.Sprintf("%s?%d", path, r.cost), nil)
	if err != nil {
		return err
	}
	response, err := members.RoundTrip(q)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != want {
		return fmt.Errorf("status %d", response.StatusCode)
	}
	return nil
}

// runningService answers the client's attempts in place of a network.
type runningService struct {
	*service
	began time.Time
	// busy has a token for each busy worker of each server.
	busy     []chan struct{}
	handlers sync.WaitGroup
}

func (s *runningService) RoundTrip(q *http.Request) (*http.Response, error) {
	answered := make(chan int, 1)
	s.handlers.Go(func() { answered <- s.serve(q) })
	select {
	case status := <-answered:
		if status == 0 {
			return nil, &net.OpError{Op: "dial", Net: "tcp", Err: errors.New("connection refused")}
		}
		return &http.Response{StatusCode: status, Header: http.Header{}, Body: http.NoBody, Request: q}, nil
	case <-q.Context().Done():
		return nil, q.Context().Err()
	}
}

func (s *runningService) serve(q *http.Request) (status int) {
	i := int(q.URL.Host[1] - '1')
	isProbe := q.URL.Path != workPath && q.URL.Path != missingPath
	time.Sleep(s.servers[i].roundTrip)
	now := time.Since(s.began)
	if f := s.failure; f != nil && f.server == i && f.from <= now && now < f.until && (!isProbe || f.status == 0) {
		return f.status
	}
	if !isProbe {
		cost, _ := strconv.ParseInt(q.URL.RawQuery, 10, 64)
		s.busy[i] <- struct{}{}
		time.Sleep(times(time.Duration(cost), s.servers[i].costFactor))
		<-s.busy[i]
	}
	if q.URL.Path == missingPath {
		return http.StatusNotFound
	}
	return http.StatusOK
}

// failures compares single requests only while all servers work. Otherwise chance decides which requests fail.
func (s *service) failures(o, baseline *outcome) []string {
	failed, usual := countFailed(o.Calls), countFailed(baseline.Calls)
	lost := lostCalls(o.Calls, func(i int) bool { return hadAmpleTime(baseline.Calls[i], s.deadline) })
	if (s.failure == nil && len(lost) > 0) || failsMoreOften(failed, usual) {
		return []string{fmt.Sprintf("requests fail: %d of %d instead of %d", failed, len(o.Calls), usual)}
	}
	return nil
}

func (s *service) delays(o, baseline *outcome) []string {
	if failsMoreOften(countFailed(baseline.Calls), countFailed(o.Calls)) {
		// The baseline has dropped work, which left more time for its other requests.
		return nil
	}
	if took, usual := mean(o.Calls), mean(baseline.Calls); isSlower(took, usual, callMargin) {
		return []string{fmt.Sprintf("requests are slower: the mean is %v instead of %v", rounded(took), rounded(usual))}
	}
	return nil
}

func (s *service) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%d requests in %v to routes that take %v, deadline %v; %.0f%% of the reads miss",
		len(s.requests), rounded(s.requests[len(s.requests)-1].at), s.routes, s.deadline, 100*s.missShare)
	for i, v := range s.servers {
		fmt.Fprintf(&b, "\n  %s: round trip %v, %.2f of each cost, %d workers", nameOf(i), v.roundTrip, v.costFactor, v.workers)
	}
	if f := s.failure; f != nil {
		answer := cmp.Or(http.StatusText(f.status), "a refused connection")
		fmt.Fprintf(&b, "\n  from %v to %v, %s answers at once with %s", f.from, f.until, nameOf(f.server), answer)
	}
	return b.String()
}
