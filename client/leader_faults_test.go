package client

import (
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// behavior is how a simulated member responds to writes. Without a status, the member refuses connections or is silent.
type behavior struct {
	status int
	hint   bool
	silent bool
	delay  time.Duration
}

var (
	// A busy leader responds like a follower, and a follower that sends a wrong hint responds like a leader.
	asFollower = behavior{status: http.StatusOK}
	asLeader   = behavior{status: http.StatusOK, hint: true}

	// behaviors begins with the two behaviors that never fail.
	behaviors = []behavior{
		asFollower, asLeader, asLeader, {silent: true}, {silent: true}, {},
		{status: http.StatusServiceUnavailable, hint: true},
		{status: http.StatusInternalServerError, hint: true},
		{status: http.StatusTooManyRequests, hint: true},
	}
)

// simulatedMember has a member's behavior, and the history from which the checker judges the client's choices.
type simulatedMember struct {
	behavior
	// askedForWrites is true if the member's last attempt has ended with a success and a leader hint.
	askedForWrites bool
	// silentSince is when the first new write arrived after that attempt had ended. It is zero if none has arrived.
	silentSince time.Time
}

// simulatedService is an http.RoundTripper that plays all members, and checks where the client sends new writes.
// Member 0 never fails, so the client has no reason to skip it when it spreads writes.
type simulatedService struct {
	t         *testing.T
	transport *Transport

	mu      sync.Mutex
	members []simulatedMember
	// firstAttempts has the member to which each write was sent first.
	firstAttempts []int
	keys          map[string]bool
	// unasked counts the new writes since the last one to member 0 that went to a member without a valid leader hint.
	unasked int
}

func newSimulatedService(t *testing.T, size int) *simulatedService {
	var urls []string
	for i := range size {
		urls = append(urls, fmt.Sprint("http://n", i))
	}
	s := &simulatedService{t: t, transport: New(urls...), members: make([]simulatedMember, size), keys: map[string]bool{}}
	for member := range size {
		s.set(member, asFollower)
	}
	s.transport.Base = s
	s.transport.members.writeTurn = 0 // New draws the turn, which would make a seed irreproducible.
	return s
}

func (s *simulatedService) RoundTrip(r *http.Request) (*http.Response, error) {
	member := slices.Index(s.transport.members.given, s.transport.members.find(r.URL))
	if r.URL.Path == probePath {
		return s.answerProbe(r, member)
	}
	b := s.begin(member, r.Header.Get(keyHeader))
	defer s.end(member, b)
	if b.silent {
		<-r.Context().Done()
		return nil, &net.OpError{Op: "read", Err: r.Context().Err()}
	}
	time.Sleep(b.delay)
	if b.status == 0 {
		return nil, &net.OpError{Op: "dial", Err: syscall.ECONNREFUSED}
	}
	// With this body, the client returns a failure that it does not retry as a response, even after an earlier attempt.
	body := io.NopCloser(strings.NewReader(`{"changed":"maybe"}`))
	response := &http.Response{StatusCode: b.status, Header: http.Header{}, Body: body}
	if b.hint {
		response.Header.Set(preferredHeader, "true")
	}
	return response, nil
}

func (s *simulatedService) answerProbe(r *http.Request, member int) (*http.Response, error) {
	s.mu.Lock()
	b := s.members[member].behavior
	s.mu.Unlock()
	if b.silent {
		<-r.Context().Done()
	}
	if b.status == 0 {
		return nil, io.ErrUnexpectedEOF
	}
	return &http.Response{StatusCode: b.status}, nil
}

// begin records the start of an attempt, and checks the choice of the member unless the attempt is a retry.
func (s *simulatedService) begin(member int, key string) behavior {
	s.mu.Lock()
	defer s.mu.Unlock()
	m := &s.members[member]
	if s.keys[key] {
		return m.behavior
	}
	s.keys[key] = true
	s.firstAttempts = append(s.firstAttempts, member)
	if m.silentSince.IsZero() {
		m.silentSince = time.Now()
	}
	if member == 0 {
		s.unasked = 0
	} else if !m.askedForWrites || time.Since(m.silentSince) >= leaderPatience {
		s.unasked++
	}
	if s.unasked >= len(s.members) && !s.t.Failed() {
		s.t.Errorf("writes without a valid leader hint are not spread over the members: %v", s.firstAttempts)
	}
	return m.behavior
}

func (s *simulatedService) end(member int, b behavior) {
	s.mu.Lock()
	defer s.mu.Unlock()
	m := &s.members[member]
	m.askedForWrites, m.silentSince = b.hint && b.status == http.StatusOK, time.Time{}
}

func (s *simulatedService) set(member int, b behavior) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.members[member].behavior = b
}

// write sends one write, which must reach a member that responds.
func (s *simulatedService) write() {
	r, _ := http.NewRequest(http.MethodPost, "/", nil)
	response, err := s.transport.RoundTrip(r)
	if assert.NoError(s.t, err) {
		assert.NotEqual(s.t, http.StatusServiceUnavailable, response.StatusCode)
	}
}

// writeUnderFaults sends overlapping writes while the members change their behavior, and waits for those writes.
func (s *simulatedService) writeUnderFaults(chance *rand.Rand) {
	var writes sync.WaitGroup
	for range 60 {
		if chance.IntN(4) == 0 {
			member, choices := chance.IntN(len(s.members)), behaviors
			if member == 0 {
				choices = behaviors[:2]
			}
			b := choices[chance.IntN(len(choices))]
			b.delay = time.Duration(chance.Int64N(int64(2*leaderPatience) >> chance.IntN(8)))
			s.set(member, b)
		}
		writes.Go(s.write)
		synctest.Sleep(1 + time.Duration(chance.Int64N(int64(leaderPatience))))
	}
	writes.Wait()
}

// checkRecovery ends all faults, and checks that the client finds the leader within one round of the members.
func (s *simulatedService) checkRecovery(leader int) {
	for member := range s.members {
		s.set(member, asFollower)
	}
	s.set(leader, asLeader)
	time.Sleep(time.Minute) // Every failed member is then due for a probe, which the next write begins.
	s.write()
	synctest.Wait()
	for range len(s.members) + 3 {
		s.write()
	}
	require.Equal(s.t, []int{leader, leader, leader}, s.firstAttempts[len(s.firstAttempts)-3:])
}

func TestChoiceOfTheLeaderUnderDrawnFaults(t *testing.T) {
	for seed := range uint64(20) {
		t.Run(fmt.Sprint("seed", seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				chance := rand.New(rand.NewPCG(seed, 0))
				s := newSimulatedService(t, 2+chance.IntN(4))
				for range 2 {
					s.writeUnderFaults(chance)
					s.checkRecovery(chance.IntN(len(s.members)))
				}
			})
		})
	}
}
