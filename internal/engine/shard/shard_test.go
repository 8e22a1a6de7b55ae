package shard

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/raft"
)

// actor is a member whose turn is a function.
type actor struct {
	seat     *Seat[*actor]
	act      func(*actor)
	deadline time.Duration
	turns    int
	left     error
}

func (a *actor) Turn(*core.Output) (time.Duration, error) {
	a.turns++
	a.act(a)
	return a.deadline, nil
}

func (a *actor) Left(err error) { a.left = err }

func (*actor) Address(id raft.PeerID) (string, bool) { return string(id) + ":1", id != "nobody" }

func woken(s *Shard[*actor], act func(*actor)) *actor {
	a := &actor{act: act, deadline: Never}
	a.seat = s.Add(a)
	a.seat.Wake(0)
	return a
}

func TestGroupsShareABatchAndASendForEachAddress(t *testing.T) {
	var s Shard[*actor]
	var members []*actor
	for _, g := range []raft.GroupID{"a", "b"} {
		members = append(members, woken(&s, func(a *actor) {
			entries := []raft.Entry{{Index: 7}}
			a.seat.Write(logmanager.Write{Seq: 1, Group: g, Entries: entries})
			clear(entries)
			msgs := []raft.Message{{Group: g, To: "x"}, {Group: g, To: "nobody"}, {Group: g, To: "x"}}
			msgs[2].Envelope.Via = "elsewhere:1"
			a.seat.Send(msgs, a)
		}))
	}
	s.Turn(1)

	var b Batch[*actor]
	var sent []string
	for range 2 { // the second time there is nothing
		s.TakeWrites(&b)
		s.TakeMessages(func(addr string, msgs []raft.Message) {
			sent = append(sent, fmt.Sprintf("%s %s %s", addr, msgs[0].Group, msgs[1].Group))
		})
	}
	require.Equal(t, members, b.Members)
	require.EqualValues(t, 7, b.Writes[0].Entries[0].Index)
	require.EqualValues(t, 2*new(raft.Entry).FrameBytes(), b.Bytes)
	require.Equal(t, []string{"x:1 a b", "elsewhere:1 a b"}, sent)
}

func TestPanicFailsOnlyOneMember(t *testing.T) {
	var s Shard[*actor]
	defect := errors.New("defect")
	bad, good := woken(&s, func(*actor) { panic(defect) }), woken(&s, func(*actor) {})
	s.Turn(1)
	bad.seat.Wake(1)
	require.ErrorIs(t, bad.left, defect)
	require.Equal(t, 1, good.turns)
	require.Equal(t, Never, s.Deadline())
}

func TestBusyMembersStarveNobody(t *testing.T) {
	var s Shard[*actor]
	for range maxTurn {
		woken(&s, func(a *actor) { a.seat.Wake(1) })
	}
	last := woken(&s, func(*actor) {})
	served, _ := s.Turn(1)
	require.Equal(t, maxTurn, served)
	_, waited := s.Turn(5)
	require.Equal(t, 1, last.turns)
	require.EqualValues(t, 5, waited)
}

func TestMemberGetsOneTurnIfWokenOrDue(t *testing.T) {
	var s Shard[*actor]
	random, now := rand.New(rand.NewPCG(1, 2)), time.Duration(1)
	var members []*actor
	for range 30 {
		members = append(members, woken(&s, func(a *actor) {
			a.deadline = Never
			if random.IntN(4) > 0 {
				a.deadline = now + time.Duration(random.IntN(20))
			}
		}))
	}
	for s.Turn(now); now < 300; now++ {
		if now%20 == 0 {
			members[0].seat.Leave()
			members = members[1:]
		}
		want := map[*actor]int{}
		for _, a := range members {
			a.turns = 0
			for random.IntN(10) == 0 {
				a.seat.Wake(now)
				want[a] = 1
			}
			if a.deadline <= now {
				want[a] = 1
			}
		}
		served, _ := s.Turn(now)
		require.Equal(t, len(want), served)
		earliest := Never
		for _, a := range members {
			require.Equal(t, want[a], a.turns)
			earliest = min(earliest, a.deadline)
		}
		require.Equal(t, earliest, s.Deadline())
	}
}

func TestFewGroupsAreAskedToCompactAtATime(t *testing.T) {
	var s Shedding
	askedAt := func(now time.Duration) (asked raft.GroupID) {
		s.Ask(now, []raft.GroupID{"stopped", "a", "b", "c", "d", "e", "f"}, func(g raft.GroupID) bool {
			if g != "stopped" {
				asked += g
			}
			return g != "stopped"
		})
		return asked
	}
	require.EqualValues(t, "abcd", askedAt(0))
	require.Empty(t, askedAt(1))
	s.Done(shedPatience/2, "a")
	require.EqualValues(t, "e", askedAt(shedPatience/2))
	require.EqualValues(t, "f", askedAt(2*shedPatience), "stuck groups make way, and a pauses")
	require.EqualValues(t, "a", askedAt(3*shedPatience))
	require.EqualValues(t, "bcd", askedAt(shedRetry))
}
