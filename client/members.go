package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/jraft-go/jraft/internal/net/leaderheader"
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
	// given has the members that were passed to New. It is read-only.
	given []*member

	mu sync.Mutex
	// all has the given members, and then the learned ones. The slice is replaced, and never modified.
	all []*member
	// learnedAt is when a response last listed the members.
	learnedAt time.Time
	// readTurn and writeTurn are separate round-robin positions for reads and writes. Only a write reveals which member
	// is the leader, so writes must cycle through all members, whatever reads come between them.
	readTurn, writeTurn int
	// readShift is the index of the member with which the current round of reads has begun.
	readShift int
	// acceptedWrites counts the writes that the members have not refused.
	acceptedWrites uint64
	// chance draws the turns and the times of trials.
	chance *rand.Rand
	// leaders has the tag of the process that last led each group of a cluster.
	leaders map[string]leaderheader.Tag
	identity
}

// member is one URL of the service.
type member struct {
	// url has only a scheme and a host. It is read-only.
	url *url.URL
	// members.mu guards the other fields.
	health
	occupant
	pace     pace
	statuses statuses
	// refusedWrites counts the latest writes in a row that the member has refused, up to maxLeaderRefusals.
	refusedWrites int
	// lastAcceptedWrite is the value of members.acceptedWrites after the last write that this member has accepted.
	lastAcceptedWrite uint64
	process           process
}

// health has the recent failures of one member. After a failed attempt, requests avoid the member until it passes a
// probe in the background, or until all other members have failed too.
type health struct {
	// failingSince is when the first of the failed attempts began. It is zero while the member is in use.
	failingSince time.Time
	// penalty ranks the members when all have failed, and paces the probes. It grows with the time for which the member
	// has been failing. So a member that hangs ranks behind one that has just refused a request, but not for ever.
	penalty time.Duration
	// behind is true if the member has served its last request, but has said that it is behind.
	behind bool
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
		u, ok := parseMember(text)
		if !ok {
			// Don't put the URL into the error, because it may contain a password.
			return nil, fmt.Errorf("URL number %d of New must have only a scheme, a host and a port, as https://n1:8080 has", i+1)
		}
		if findIn(m.given, u) == nil {
			m.given = append(m.given, &member{url: u})
		}
	}
	m.all = m.given
	m.seed(rand.Uint64())
	return m, nil
}

// seed determines all random choices among the members, so that a test can repeat them.
func (m *members) seed(seed uint64) {
	m.chance = rand.New(rand.NewPCG(seed, 0))
	m.readTurn, m.writeTurn = m.chance.IntN(len(m.all)), m.chance.IntN(len(m.all))
}

// parseMember parses a URL that must have only a scheme, a host and a port.
func parseMember(text string) (_ *url.URL, ok bool) {
	u, err := url.Parse(text)
	if err != nil || (u.Scheme != "http" && u.Scheme != "https") || u.Hostname() == "" || u.User != nil ||
		strings.Trim(u.Path, "/")+u.RawQuery+u.Fragment != "" {
		return nil, false
	}
	return &url.URL{Scheme: u.Scheme, Host: u.Host}, true
}

func (m *members) list() []*member {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.all
}

// find returns the member to which a URL belongs, or nil.
func (m *members) find(u *url.URL) *member { return findIn(m.list(), u) }

func findIn(members []*member, u *url.URL) *member {
	for _, m := range members {
		if m.url.Scheme == u.Scheme && strings.EqualFold(m.url.Hostname(), u.Hostname()) && port(m.url) == port(u) {
			return m
		}
	}
	return nil
}

// after returns the next member in round-robin order.
func (m *members) after(member *member) *member {
	all := m.list()
	return all[(slices.Index(all, member)+1)%len(all)]
}

func port(u *url.URL) string {
	if u.Scheme == "https" {
		return cmp.Or(u.Port(), "443")
	}
	return cmp.Or(u.Port(), "80")
}

// choose returns the next available member in round-robin order, starting at the given one. If none is available, it
// returns the member with the least sum of wait and penalty. The caller must not send to it before its time in notBefore.
func (m *members) choose(from *member, notBefore map[*member]time.Time, now time.Time) (best *member) {
	m.mu.Lock()
	defer m.mu.Unlock()
	start, bestCost := max(slices.Index(m.all, from), 0), time.Duration(0)
	for step := range m.all {
		next := m.all[(start+step)%len(m.all)]
		cost := max(notBefore[next].Sub(now), 0) + next.penalty
		if next.stranger {
			cost += maxProbePause
		}
		if step == 0 || cost < bestCost {
			best, bestCost = next, cost
		}
	}
	return best
}

// behindHeader marks the responses of a member that lags behind its group, or is unready.
const behindHeader = "Raft-Behind"

func isBehind(response *http.Response) bool { return response.Header.Get(behindHeader) != "" }

// noteAnswer records that a member has served a request. A member that is behind is avoided like a failed one. But its
// penalty never grows, so it is preferred to a member that is down.
func (m *members) noteAnswer(member *member, response *http.Response) {
	behind := isBehind(response)
	m.mu.Lock()
	defer m.mu.Unlock()
	member.clear()
	if behind {
		member.behind, member.failingSince = true, time.Now()
		member.penalize(leastPenalty)
	}
}

// noteFailure records a failed attempt, which began at the given time.
func (m *members) noteFailure(member *member, begun time.Time, silent bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	h := &member.health
	if !h.hasFailed() || h.behind {
		h.failingSince, h.behind = begun, false
	}
	h.penalize(time.Since(h.failingSince))
	member.trustUntil = time.Time{}
	if silent {
		h.penalize(silencePenalty)
	}
}
