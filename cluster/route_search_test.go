package cluster

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/cluster/internal/rpc"
	"github.com/jraft-go/jraft/raft"
)

// The programs of a replica, as the caller of a query sees them.
const (
	knows = iota
	lacks
)

// world is a group on n1, n2 and n3 of five processes, with at most one link cut. Calls get around that link, but
// a replica behind it knows no leader.
type world struct {
	random       *rand.Rand
	self, leader raft.PeerID
	cut          raft.PeerID // from self
	programs     map[raft.PeerID]int
	fatal        bool // the call ends the process that runs it

	ran []raft.PeerID
}

var (
	worldProcesses = []raft.PeerID{"n1", "n2", "n3", "n4", "n5"}
	worldReplicas  = worldProcesses[:3]
)

func newWorld(seed uint64) *world {
	w := &world{random: rand.New(rand.NewPCG(seed, 0)), programs: map[raft.PeerID]int{}}
	w.self, w.leader = w.anyProcess(), worldReplicas[w.random.IntN(3)]
	if id := w.anyProcess(); id != w.self {
		w.cut = id
	}
	return w
}

func (w *world) anyProcess() raft.PeerID { return worldProcesses[w.random.IntN(5)] }

func (w *world) serve(to raft.PeerID, call *groupCall) (leader raft.PeerID, err error) {
	leader = w.leader
	if to == w.self && w.cut == w.leader {
		leader = ""
	}
	switch program := w.programs[to]; {
	case !slices.Contains(worldReplicas, to):
		return "", raft.ErrNotLeader
	case to != w.leader && (!call.followers || leader == ""):
		return leader, raft.ErrNotLeader
	case program == lacks:
		return "", raft.ErrVersion
	}
	w.ran = append(w.ran, to)
	if w.fatal && to != w.self {
		w.leader = worldReplicas[(slices.Index(worldReplicas, to)+1)%3]
		return "", rpc.ErrInterrupted
	}
	return "", nil
}

// do is route.do without a network.
func (w *world) do(t *testing.T, call *groupCall) error {
	s, last := search{self: w.self, timeout: time.Second}, w.anyProcess()
	var round []raft.PeerID
	for s.waited < time.Minute {
		to, ok := s.next(worldReplicas, last)
		if !ok {
			if err := s.endRound(); err != nil {
				return err
			}
			round = nil
			continue
		}
		round = append(round, to)
		require.Less(t, len(round), 20, "the round does not end")
		attempt := s.attempt(call, to)
		leader, err := w.serve(to, &attempt)
		if err == nil {
			return nil
		}
		s.hint = raft.Peer{ID: leader}
		if err := s.failed(call, to, err, time.Time{}.Add(s.waited)); err != nil {
			return err
		}
	}
	return errors.New("the search does not end")
}

func TestSearchFindsTheLeaderWithOneLinkCut(t *testing.T) {
	for seed := range uint64(500) {
		w := newWorld(seed)
		require.NoError(t, w.do(t, &groupCall{op: opApply}), "seed %d", seed)
		require.Equal(t, []raft.PeerID{w.leader}, w.ran, "seed %d", seed)
	}
}

func TestSearchPrefersAProgramThatKnowsTheQuery(t *testing.T) {
	ends := map[string]bool{}
	for seed := range uint64(1000) {
		w := newWorld(seed)
		w.cut = ""
		var has [2]bool
		for _, id := range worldReplicas {
			if id != w.self {
				w.programs[id] = w.random.IntN(2)
			}
			has[w.programs[id]] = true
		}
		err := w.do(t, &groupCall{op: opQuery, shape: []byte("shape")})
		switch {
		case has[knows]:
			require.True(t, err == nil && w.programs[w.ran[0]] == knows, "seed %d: %v", seed, err)
		case has[lacks]:
			require.ErrorIs(t, err, raft.ErrVersion, "seed %d", seed)
		}
		ends[fmt.Sprint(err)] = true
	}
	require.Len(t, ends, 2)
}

func TestSearchDoesNotPassOnAFatalQuery(t *testing.T) {
	for seed := range uint64(500) {
		for _, unless := range []string{"", "a watch"} {
			w := newWorld(seed)
			w.fatal = true
			err := w.do(t, &groupCall{op: opQuery, shape: []byte("shape"), unless: []byte(unless)})
			require.True(t, err == nil || errors.Is(err, rpc.ErrInterrupted), "seed %d: %v", seed, err)
			require.LessOrEqual(t, len(slices.Compact(w.ran)), 1, "seed %d", seed)
		}
	}
}

func TestReaderThatWaitsOutlastsCrashes(t *testing.T) {
	s, poll := search{timeout: time.Second}, &groupCall{op: opQuery, poll: true}
	for _, id := range worldProcesses {
		s.attempt(poll, id)
		require.NoError(t, s.failed(poll, id, rpc.ErrInterrupted, time.Time{}))
	}
}

func TestSharesLeaveRoomForAnotherGroup(t *testing.T) {
	type held struct {
		group raft.GroupID
		bytes int
	}
	const size = 100
	for seed := range uint64(30) {
		random := rand.New(rand.NewPCG(seed, 0))
		limit, hanging := load{256, 256 * (1 + random.IntN(size))}, 1+random.IntN(8)
		s := newShares(limit)
		var calls []held
		for range 2000 { // the oldest call times out now and then
			c := held{raft.GroupID(fmt.Sprint(random.IntN(hanging))), random.IntN(size)}
			if s.take(c.group, c.bytes) == nil {
				calls = append(calls, c)
			} else if random.IntN(2) == 0 && len(calls) > 0 {
				s.release(calls[0].group, calls[0].bytes)
				calls = calls[1:]
			}
			own := s.groups[c.group]
			require.True(t, own.calls <= limit.calls/2 && own.bytes < limit.bytes/2+size, "seed %d", seed)
		}
		require.GreaterOrEqual(t, limit.calls-len(calls), limit.calls/(hanging+2), "seed %d", seed)
		require.Less(t, s.all.bytes, limit.bytes+hanging*size, "seed %d", seed)
		require.NoError(t, s.take("sound", 0), "seed %d", seed)
		for _, c := range append(calls, held{"sound", 0}) {
			s.release(c.group, c.bytes)
		}
		require.Equal(t, newShares(limit), s)
	}
}

func TestAMismatchIsNotFinalWhileAReplicaWasNotAsked(t *testing.T) {
	s, call := search{self: "self", timeout: time.Second}, groupCall{op: opQuery, followers: true}
	require.NoError(t, s.failed(&call, "old", raft.ErrVersion, time.Time{}))
	s.unreachable("canary", rpc.ErrNotServed)
	require.NoError(t, s.endRound())

	require.NoError(t, s.failed(&call, "old", raft.ErrVersion, time.Time{}))
	require.ErrorIs(t, s.endRound(), raft.ErrVersion)
}
