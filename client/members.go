package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"
)

const (
	// leastPenalty and maxPenalty bound the penalty of a member that has failed.
	leastPenalty, maxPenalty = time.Second, time.Minute
	// silencePenalty is the least penalty of a member that has not answered in time. A member that is cut off still
	// passes its readiness probe for that long.
	silencePenalty = 5 * time.Second
	// maxProbePause is the longest time between two probes of a member.
	maxProbePause = 10 * time.Second
)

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

// health has the recent failures of one member. After a failed attempt, requests avoid the member until it passes a
// probe in the background, or until all other members have failed too.
type health struct {
	// failingSince is when the first of the failed attempts began. It is zero while the member is in use.
	failingSince time.Time
	// penalty ranks the members when all have failed, and paces the probes. It grows with the time for which the member
	// has been failing. So a member that hangs ranks behind one that has just refused a request, but not for ever.
	penalty time.Duration
	// probeAt is when the next probe may begin.
	probeAt time.Time
	// cancelProbe ends the probe that is under way. It is nil if there is none.
	cancelProbe context.CancelFunc
}

func (h *health) hasFailed() bool { return !h.failingSince.IsZero() }

// penalize raises the penalty to at least the given one, and schedules the next probe.
func (h *health) penalize(penalty time.Duration) {
	h.penalty = min(max(h.penalty, penalty, leastPenalty), maxPenalty)
	h.probeAt = time.Now().Add(min(h.penalty, maxProbePause))
}

// clear puts the member back into use.
func (h *health) clear() { *h = health{cancelProbe: h.cancelProbe} }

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
// returns the member with the least sum of wait and penalty. The caller must not send to member i before notBefore[i].
func (m *members) choose(from int, notBefore []time.Time, now time.Time) int {
	m.mu.Lock()
	defer m.mu.Unlock()
	best, bestCost := 0, time.Duration(0)
	for step := range m.urls {
		i := (from + step) % len(m.urls)
		cost := max(notBefore[i].Sub(now), 0) + m.health[i].penalty
		if step == 0 || cost < bestCost {
			best, bestCost = i, cost
		}
	}
	return best
}

func (m *members) noteAnswer(member int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.health[member].clear()
}

// noteFailure records a failed attempt, which began at the given time.
func (m *members) noteFailure(member int, begun time.Time, silent bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	h := &m.health[member]
	if !h.hasFailed() {
		h.failingSince = begun
	}
	h.penalize(time.Since(h.failingSince))
	if silent {
		h.penalize(silencePenalty)
	}
}
