package client

import (
	"cmp"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"
)

// leastPenalty is the shortest time for which requests avoid a member after it has failed.
const leastPenalty = time.Second

// members tracks the URLs and recent failures of the service's members, and chooses the member for each attempt. All
// requests of a [Transport] share it.
type members struct {
	// urls holds each member's scheme and host. It is read-only.
	urls []*url.URL

	mu sync.Mutex
	// readTurn and writeTurn are separate round-robin positions for reads and writes. Only a write reveals which member
	// is the leader, so writes must cycle through all members, whatever reads come between them.
	readTurn, writeTurn int
	health              []health
}

// health is the backoff state of one member. It is the zero value unless the last attempt on that member has failed.
type health struct {
	// penalty is how long requests avoid the member. It is based on the duration of the failed attempt, so a member
	// that hangs is avoided longer than a member that refuses connections.
	penalty time.Duration
	// probeAt is when one request may try the failed member again.
	probeAt time.Time
}

func newMembers(urls []string) (*members, error) {
	if len(urls) == 0 {
		return nil, errors.New("the call of New needs the URL of at least one member")
	}
	m := &members{}
	for i, text := range urls {
		u, err := url.Parse(text)
		if err != nil || (u.Scheme != "http" && u.Scheme != "https") || u.Hostname() == "" || u.User != nil ||
			strings.Trim(u.Path, "/")+u.RawQuery+u.Fragment != "" {
			// Don't put the URL into the error, because it may contain a password.
			return nil, fmt.Errorf("URL number %d of New must have only a scheme, a host and a port, as https://n1:8080 has", i+1)
		}
		if m.find(u) < 0 {
			m.urls = append(m.urls, &url.URL{Scheme: u.Scheme, Host: u.Host})
		}
	}
	m.health = make([]health, len(m.urls))
	m.readTurn, m.writeTurn = rand.IntN(len(m.urls)), rand.IntN(len(m.urls))
	return m, nil
}

// find returns the member to which a URL belongs, or -1.
func (m *members) find(u *url.URL) int {
	return slices.IndexFunc(m.urls, func(member *url.URL) bool {
		return member.Scheme == u.Scheme && strings.EqualFold(member.Hostname(), u.Hostname()) && port(member) == port(u)
	})
}

func port(u *url.URL) string {
	if u.Scheme == "https" {
		return cmp.Or(u.Port(), "443")
	}
	return cmp.Or(u.Port(), "80")
}

// first picks the member that a new request tries first, round-robin.
func (m *members) first(write bool) int {
	m.mu.Lock()
	defer m.mu.Unlock()
	turn := &m.readTurn
	if write {
		turn = &m.writeTurn
	}
	*turn = (*turn + 1) % len(m.urls)
	return *turn
}

// choose returns the next available member in round-robin order, starting at the given index. If none is available, it
// returns the member with the least backoff. The caller must not send to member i before notBefore[i].
func (m *members) choose(from int, notBefore []time.Time, now time.Time) int {
	m.mu.Lock()
	defer m.mu.Unlock()
	best, bestCost := 0, time.Duration(0)
	for step := range m.urls {
		i := (from + step) % len(m.urls)
		h := &m.health[i]
		wait := max(notBefore[i].Sub(now), 0)
		if wait == 0 && !h.probeAt.After(now) {
			if h.penalty > 0 {
				h.probeAt = now.Add(h.penalty) // keep other requests away while this request probes the member
			}
			return i
		}
		if cost := wait + h.penalty; step == 0 || cost < bestCost {
			best, bestCost = i, cost
		}
	}
	return best
}

func (m *members) noteAnswer(member int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.health[member] = health{}
}

func (m *members) noteFailure(member int, took time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	penalty := min(max(took, leastPenalty), time.Minute)
	m.health[member] = health{penalty, time.Now().Add(penalty)}
}
