package client_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"path"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/client"
	"github.com/jraft-go/jraft/internal/net/leaderheader"
)

// modelCluster answers as the processes of a cluster do. The last element of a request's path is its group.
type modelCluster struct {
	t      *testing.T
	client *http.Client
	hosts  []string

	mu sync.Mutex
	// ids has the ID of the process at each host, and leaders the host that leads each group.
	ids, leaders map[string]string
	faults       map[string]string
	attempts     map[string]int
}

var processFaults = []string{"refusing", "frozen", "slow", "misconfigured", "behind"}

func newModelCluster(t *testing.T, processes int) *modelCluster {
	c := &modelCluster{t: t, ids: map[string]string{}, leaders: map[string]string{}, faults: map[string]string{}, attempts: map[string]int{}}
	var urls []string
	for i := range processes {
		host := fmt.Sprint("n", i)
		c.hosts, c.ids[host], urls = append(c.hosts, host), host, append(urls, "http://"+host)
	}
	transport := client.New(urls...)
	transport.Base, transport.GroupOf = c, func(r *http.Request) string { return path.Base(r.URL.Path) }
	c.client = &http.Client{Transport: transport}
	t.Cleanup(func() {
		c.client.CloseIdleConnections()
		time.Sleep(time.Minute) // for the probes
	})
	return c
}

func (c *modelCluster) set(field map[string]string, key, value string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	field[key] = value
}

func (c *modelCluster) RoundTrip(r *http.Request) (*http.Response, error) {
	c.mu.Lock()
	group := r.Header.Get(leaderheader.Name)
	fault, own, leader := c.faults[r.URL.Host], c.ids[r.URL.Host], c.ids[c.leaders[group]]
	if r.URL.Path != "/raft/readyz" {
		c.attempts[r.URL.Host]++
	}
	c.mu.Unlock()
	// A missing record is an ordinary answer.
	response := &http.Response{StatusCode: http.StatusNotFound, Header: http.Header{}}
	switch fault {
	case "refusing":
		response.StatusCode, leader = http.StatusServiceUnavailable, ""
	case "frozen":
		<-r.Context().Done()
		return nil, r.Context().Err()
	case "slow":
		time.Sleep(300 * time.Millisecond)
	case "misconfigured":
		response.StatusCode, leader = http.StatusUnauthorized, ""
	case "behind":
		response.Header.Set("Raft-Behind", "true")
	}
	if group != "" {
		response.Header.Set(leaderheader.Name, leaderheader.Format(leaderheader.TagOf(own), leaderheader.TagOf(leader)))
	}
	return response, nil
}

// send begins ten requests a second, for the groups in turn. It returns how many attempts each host has got.
func (c *modelCluster) send(method string, requests int, groups ...string) map[string]int {
	var all sync.WaitGroup
	for i := range requests {
		all.Go(func() {
			_, _ = client.Call[string](context.Background(), c.client, method, "/"+groups[i%len(groups)], nil)
		})
		time.Sleep(100 * time.Millisecond)
	}
	all.Wait()
	c.mu.Lock()
	defer c.mu.Unlock()
	attempts := c.attempts
	c.attempts = map[string]int{}
	return attempts
}

func TestChoiceOfMembersUnderMovingLeaders(t *testing.T) {
	for seed := range uint64(5) {
		t.Run(fmt.Sprint("seed", seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				chance := rand.New(rand.NewPCG(seed, 0))
				c := newModelCluster(t, 3+chance.IntN(3))
				for _, i := range chance.Perm(len(processFaults)) {
					// The leaders move, and another process takes over an address.
					order := chance.Perm(len(c.hosts))
					a, b := c.hosts[order[0]], c.hosts[order[1]]
					c.set(c.leaders, "a", a)
					c.set(c.leaders, "b", b)
					c.set(c.ids, c.hosts[chance.IntN(len(c.hosts))], fmt.Sprint("new", i))
					c.send("GET", 40, "a", "b")
					for _, method := range []string{"GET", "PUT"} {
						require.Equal(t, map[string]int{a: 6, b: 3}, c.send(method, 9, "a", "a", "b"))
					}

					c.checkAvoids(a, processFaults[i])

					c.set(c.faults, a, "")
					time.Sleep(time.Minute)
					c.send("GET", 60, "a")
					require.Equal(t, map[string]int{a: 5}, c.send("GET", 5, "a"), "after it was %s", processFaults[i])
				}
			})
		})
	}
}

// checkAvoids checks that the leader of group "a" soon gets no more requests with a fault than it would without GroupOf.
func (c *modelCluster) checkAvoids(host, fault string) {
	const requests, toNotice = 60, 6
	c.set(c.faults, host, fault)
	if fault == "slow" {
		c.send("GET", 300, "a", "b")
	}
	share := requests / len(c.hosts)
	if fault == "behind" || fault == "refusing" {
		share = 0
	}
	require.LessOrEqual(c.t, c.send("GET", requests, "a")[host], share+toNotice+2, "while it is %s", fault)
}

func TestFormerLeaderGetsOneRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newModelCluster(t, 3)
		c.send("GET", 3, "a")
		c.set(c.leaders, "a", "n0")
		c.send("GET", 1, "a")
		c.set(c.leaders, "a", "n2")
		require.Equal(t, map[string]int{"n0": 1, "n2": 5}, c.send("PUT", 6, "a"))
	})
}

func TestRequestsWithoutAUsableHintAreSpread(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newModelCluster(t, 3)
		c.ids["elsewhere"] = "elsewhere"
		c.leaders["far"], c.leaders["a\nb"] = "elsewhere", "n0"
		for _, group := range []string{"far", "unknown", "a%0Ab"} {
			require.Equal(t, map[string]int{"n0": 3, "n1": 3, "n2": 3}, c.send("GET", 9, group), group)
		}
	})
}
