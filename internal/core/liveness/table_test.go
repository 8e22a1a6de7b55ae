package liveness

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

const (
	election = time.Second
	interval = 100 * time.Millisecond
)

type process struct {
	*Table
	members      []*Links
	levels       Levels
	hangsSince   time.Duration
	mute, paused bool
	woken        []raft.GroupID
	sent         []raft.Message
}

// pair is two processes with support in each group.
type pair struct {
	now  time.Duration
	a, b *process
}

func newProcess(now time.Duration, id raft.PeerID, run uint32) *process {
	return &process{Table: New(now, Options{
		ID: id, Addr: string(id), Run: run,
		ElectionTimeout: election, HeartbeatInterval: interval, SuspicionTimeout: 3 * interval,
	})}
}

func (p *process) support(groups int, with raft.PeerID) {
	for i := range groups {
		l := p.Join(raft.GroupID(fmt.Sprint("g", i)))
		l.SetWatches([]Watch{{with, 1, string(with)}})
		p.members = append(p.members, l)
	}
}

func newPair(groups int) *pair {
	w := &pair{a: newProcess(0, "a", 1), b: newProcess(0, "b", 2)}
	w.a.support(groups, "b")
	w.b.support(groups, "a")
	w.run(3 * election)
	w.a.woken, w.a.sent, w.b.woken = nil, nil, nil
	return w
}

func (w *pair) run(d time.Duration) {
	var out Output
	for end := w.now + d; w.now < end; {
		w.now += interval / wakeSteps
		for _, both := range [][2]*process{{w.a, w.b}, {w.b, w.a}} {
			p, other := both[0], both[1]
			if p.paused || w.now < p.Deadline() {
				continue
			}
			if p.hangsSince != 0 {
				p.levels.Lag = w.now - p.hangsSince
			}
			p.Tick(w.now, time.Unix(1e9, int64(w.now)), p.levels, &out)
			p.woken = append(p.woken, out.Wake...)
			for _, b := range out.Messages {
				p.sent = append(p.sent, b.Message)
				if !p.mute && !other.paused && b.Addr == other.o.Addr {
					other.Receive(w.now, b.Message)
				}
			}
		}
	}
}

// link returns what a knows of b.
func (w *pair) link() *Link { return w.a.members[0].To("b") }

func TestCostDoesNotGrowWithTheGroups(t *testing.T) {
	for _, groups := range []int{1, 5000} {
		w := newPair(groups)
		w.run(election)
		require.True(t, w.link().Live(2))
		require.Len(t, w.a.sent, 11, "ten beats and a ping")
		require.Empty(t, w.a.woken)
		for _, m := range w.a.sent {
			if b, ok := m.Body.(*message.HostHeartbeat); ok {
				require.Nil(t, b.Buckets)
			}
		}
	}
}

func TestLinkGoesDownAndComesBack(t *testing.T) {
	for name, fault := range map[string]func(*pair){
		"b is not heard":    func(w *pair) { w.b.mute = true },
		"b does not hear a": func(w *pair) { w.a.mute = true },
		"b is paused":       func(w *pair) { w.b.paused = true },
		"b is stalled":      func(w *pair) { w.b.hangsSince = w.now; w.run(stalledAfter * election) },
	} {
		w := newPair(3)
		w.a.Join("without b")
		fault(w)
		w.run(4 * interval)
		require.True(t, w.link().Down(), name)
		require.ElementsMatch(t, []raft.GroupID{"g0", "g1", "g2"}, w.a.woken, name)

		w.a.mute, w.b.mute, w.b.paused, w.b.levels = false, false, false, Levels{}
		w.b.hangsSince = 0
		w.run(2 * interval)
		require.True(t, w.link().Up, name)
	}
}

func TestSilenceWithAnExplanationGetsMoreTime(t *testing.T) {
	for name, explain := range map[string]func(*pair){
		"a new connection": func(w *pair) { w.a.StreamReset(w.now, "b") },
		"overload":         func(w *pair) { w.b.levels.Lag = interval; w.run(interval) },
		"an earlier pause": func(w *pair) {
			w.b.mute = true
			w.run(interval)
			w.b.mute = false
			w.run(election)
		},
	} {
		w := newPair(1)
		explain(w)
		w.b.paused = true
		w.run(5 * interval)
		require.True(t, w.link().Up, name)
		w.run(election)
		require.False(t, w.link().Up, name)
	}
}

func TestOverloadIsNoStall(t *testing.T) {
	w := newPair(1)
	for w.b.levels.Lag < 3*stalledAfter*election { // the queue grows, but it moves
		w.b.levels.Lag += interval / 2
		w.run(interval)
	}
	require.Less(t, w.link().Since, election)
}

func TestPausedProcessListensBeforeItJudges(t *testing.T) {
	w := newPair(1)
	w.now += time.Minute
	w.run(interval)
	require.Less(t, w.link().Since, election)
}

func TestWakingIsPaced(t *testing.T) {
	batches := map[time.Duration]int{interval / 2: wakeBatch, interval: wakeBatchLagging}
	for lag, batch := range batches {
		w := newPair(1000)
		w.b.paused, w.a.levels.Lag = true, lag
		w.a.StreamBroken(w.now, "b")
		w.a.StreamBroken(w.now+1, "b")
		require.True(t, w.link().Down(), "a group with a caller sees it at once")
		w.run(interval)
		require.Len(t, w.a.woken, wakeSteps*batch)
		w.run(election)
		require.Len(t, w.a.woken, 1000)
	}
}

func TestWakingSpeedsUpWhileNoProcessLags(t *testing.T) {
	for _, c := range []struct {
		own, peers time.Duration
		woken      int // in the first heartbeat interval
	}{
		{0, 0, 3520},
		{interval / 4, 0, 1216},
		{0, interval / 2, wakeSteps * wakeBatch},
	} {
		w := newPair(4000)
		w.a.levels.Lag, w.b.levels.Lag = c.own, c.peers
		for range 2 { // it begins slowly each time
			w.run(election)
			w.a.woken = nil
			w.a.wakeIf(func(*Links) bool { return true })
			w.run(interval / wakeSteps)
			require.Len(t, w.a.woken, wakeBatch)
			w.run(interval - interval/wakeSteps)
			require.Equal(t, c.woken, len(w.a.woken))
		}
	}
}

func TestFollowersOfALostPeerAreWokenFirst(t *testing.T) {
	w := newPair(2 * wakeBatch)
	var followers []raft.GroupID
	for i, l := range w.a.members {
		if i%2 == 0 {
			l.SetWatches([]Watch{{"b", 1, "b"}, {"c", 1, "c"}})
		} else {
			followers = append(followers, l.group)
		}
	}
	w.b.paused = true
	w.a.StreamBroken(w.now, "b")
	w.run(interval / wakeSteps)
	require.ElementsMatch(t, followers, w.a.woken)
}

func TestOneEndedMemberWakesOnlyItsGroup(t *testing.T) {
	w := newPair(2000)
	w.b.members[7].Close()
	w.run(4 * interval)
	require.Equal(t, []raft.GroupID{"g7"}, w.a.woken)
	require.True(t, w.a.members[7].TakeRecheck())

	w.a.members[7].SetWatches(nil)
	w.run(10 * election)
	require.Len(t, w.a.woken, 1)
	require.Empty(t, w.b.woken)
}

func TestGroupsMissingFromThePeersDigestAreRechecked(t *testing.T) {
	w := newPair(2000)
	for _, l := range w.b.members[:1000] {
		l.SetWatches([]Watch{{"a", 2, "a"}})
	}
	w.run((bucketAfter + 1) * election)
	for _, l := range w.a.members[:1000] {
		require.True(t, l.TakeRecheck(), l.group)
	}
}

func TestRestartIsNoticedAndOldHeartbeatsAreNot(t *testing.T) {
	w := newPair(1)
	old := w.b.sent
	w.b = newProcess(w.now, "b", 3) // it knows nobody
	w.run(election)
	for _, m := range append(old, w.b.sent[0]) {
		w.a.Receive(w.now, m)
	}
	require.True(t, w.link().Live(3))
}

func TestUnknownPeersAreBoundedAndForgotten(t *testing.T) {
	w := newPair(1)
	for i := range maxPeers + 10 {
		w.a.Receive(w.now, raft.Message{
			Group: Group, From: raft.PeerID(fmt.Sprint("x", i)), To: "a",
			Body: &message.HostHeartbeat{Run: 2, Seq: 1, Hears: 1, Digest: 5},
		})
	}
	require.Len(t, w.a.peers, maxPeers)
	w.run((forgetAfter + 1) * election)
	require.Len(t, w.a.peers, 1)
	require.Empty(t, w.a.woken)
}

func TestHashesNeverChange(t *testing.T) {
	l := newProcess(0, "a", 1).Join("orders")
	require.Equal(t, 41, l.bucket())
	require.Equal(t, uint32(0x828e71c), l.supportHash(7))
}

// A Host of another deployment has the peer's ID, and still sends heartbeats to this Host's address.
func TestHostOfAnotherDeploymentDoesNotTakeTheLink(t *testing.T) {
	for name, outage := range map[string]time.Duration{"while the link is up": 0, "during an outage": election} {
		t.Run(name, func(t *testing.T) {
			w := newPair(1)
			w.b.mute = true
			w.run(outage)
			w.b.mute = false

			for seq := range uint64(20) {
				w.a.Receive(w.now, raft.Message{Group: Group, From: "b", To: "a",
					Body: &message.HostHeartbeat{Run: 9, Seq: seq + 1, Interval: interval, Addr: "elsewhere"}})
				w.run(interval)
			}

			require.True(t, w.a.members[0].To("b").Live(2))
		})
	}
}
