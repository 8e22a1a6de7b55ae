//go:build linux

package main

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"os"
	"path"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/jraft-go/jraft/bench/internal/testbed"
	"github.com/jraft-go/jraft/client"
)

const keys, valueBytes = 20_000, 128

var methods = [...]string{http.MethodPut, http.MethodGet}

// row is one deployment, with one way of choosing the process for a request.
type row struct {
	name       string
	deployment *deployment
	// clients has one client for a cluster, or one for each separate group.
	clients []*http.Client
	// samples has the rounds of each of the methods.
	samples [len(methods)][]sample
}

// sample is the result of one round.
type sample struct {
	// micros and allocations are what all servers together have spent on a request.
	micros, allocations float64
	// capacity is the number of requests for each second of the busiest server's CPU time.
	capacity float64
}

// rows returns the ways to call a deployment.
func (d *deployment) rows(name string) []*row {
	if d.groups == 0 {
		r := &row{name: name, deployment: d}
		for urls := range slices.Chunk(d.urls, testbed.Members) {
			r.clients = append(r.clients, &http.Client{Transport: client.New(urls...)})
		}
		return []*row{r}
	}
	straight := client.New(d.urls...)
	straight.GroupOf = func(r *http.Request) string { return groupName(groupOf(path.Base(r.URL.Path), d.groups)) }
	toLeaders := &row{name: name + ", with `GroupOf`", deployment: d, clients: []*http.Client{{Transport: straight}}}
	if d.leases {
		// A lease saves all messages only on the leader.
		return []*row{toLeaders}
	}
	return []*row{{name: name, deployment: d, clients: []*http.Client{{Transport: client.New(d.urls...)}}}, toLeaders}
}

// load sends requests for the given time, and returns their number. Each client sends at least one.
func (r *row) load(ctx context.Context, o *options, method string, length time.Duration) (float64, error) {
	var body any
	if method == http.MethodPut {
		body = strings.Repeat("x", valueBytes)
	}
	var done atomic.Int64
	end := time.Now().Add(length)
	err := testbed.Together(o.clients*len(r.deployment.urls), func(int) error {
		for more := true; more; more = time.Now().Before(end) {
			key := fmt.Sprint("key-", rand.N(keys))
			if _, err := client.Call[string](ctx, r.clients[groupOf(key, len(r.clients))], method, "/keys/"+key, body); err != nil {
				return err
			}
			done.Add(1)
		}
		return nil
	})
	return float64(done.Load()), err
}

func (r *row) measure(ctx context.Context, o *options, method string) (sample, error) {
	// This load opens the connections, wakes the groups, and lets the client learn the leaders.
	if _, err := r.load(ctx, o, method, o.length/3); err != nil {
		return sample{}, err
	}
	before, err := r.deployment.usage(ctx)
	if err != nil {
		return sample{}, err
	}
	requests, err := r.load(ctx, o, method, o.length)
	if err != nil {
		return sample{}, err
	}
	after, err := r.deployment.usage(ctx)
	if err != nil {
		return sample{}, err
	}
	return newSample(requests, before, after), nil
}

func newSample(requests float64, before, after []usage) (s sample) {
	var busiest time.Duration
	for i := range after {
		cpu := after[i].CPU - before[i].CPU
		busiest = max(busiest, cpu)
		s.micros += float64(cpu.Microseconds()) / requests
		s.allocations += float64(after[i].Allocations-before[i].Allocations) / requests
	}
	s.capacity = requests / busiest.Seconds()
	return s
}

// profile writes a CPU profile of each server under load, to files whose names begin with prefix.
func (r *row) profile(ctx context.Context, o *options, method, prefix string) error {
	const seconds = 5
	servers := r.deployment.direct
	return testbed.Together(len(servers)+1, func(i int) error {
		if i == len(servers) {
			_, err := r.load(ctx, o, method, seconds*time.Second)
			return err
		}
		response, err := servers[i].Get(fmt.Sprint("/profile?seconds=", seconds))
		if err != nil {
			return err
		}
		defer response.Body.Close()
		profile, err := io.ReadAll(response.Body)
		if err != nil {
			return err
		}
		if response.StatusCode != http.StatusOK {
			return fmt.Errorf("the profile has failed: %s", profile)
		}
		return os.WriteFile(fmt.Sprint(prefix, "-n", i+1), profile, 0o644)
	})
}

// median returns the median of each figure over the rounds.
func median(rounds []sample) sample {
	var micros, allocations, capacity []float64
	for _, s := range rounds {
		micros, allocations, capacity = append(micros, s.micros), append(allocations, s.allocations), append(capacity, s.capacity)
	}
	return sample{testbed.Median(micros), testbed.Median(allocations), testbed.Median(capacity)}
}

// table compares each row with the first row that reads in the same way.
func table(rows []*row) string {
	text := testbed.TableHeader("deployment", "CPU time of all servers: put; get", "allocations: put; get",
		"estimated capacity: puts; gets", "to one group")
	rounded := func(s sample) string { return testbed.Thousands(int64(s.capacity+50) / 100 * 100) }
	for _, r := range rows {
		base := rows[slices.IndexFunc(rows, func(other *row) bool { return other.deployment.leases == r.deployment.leases })]
		basePuts, baseGets := median(base.samples[0]), median(base.samples[1])
		puts, gets := median(r.samples[0]), median(r.samples[1])
		text += testbed.TableRow(r.name, fmt.Sprintf("%.0f; %.0f µs", puts.micros, gets.micros),
			fmt.Sprintf("%.0f; %.0f", puts.allocations, gets.allocations), rounded(puts)+"; "+rounded(gets),
			fmt.Sprintf("%.1f; %.1f", puts.capacity/basePuts.capacity, gets.capacity/baseGets.capacity))
	}
	return text
}
