package service

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/bubble"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

// These tables test every caller of the rule that says whether a member keeps up: /readyz, the header Raft-Behind, watches, feeds
// and a cluster's routing. They are in this package because only it can run a server in virtual time.

var everyLayer = []layer{plainMember, hostedMember, clusterProcess}

// setback is a fault that keeps a machine from keeping up.
type setback struct {
	name  string
	begin func(*yard, *stall)
	// writeBytes is the size of the first writes. They must use up the room that the log has allocated, or the
	// leader's window, because a follower applies entries that it has neither stored nor acknowledged.
	writeBytes int
	// isolates is set if a cluster's process can't pass its calls on.
	isolates bool
	// merelyLags is set if the machine makes progress, so that a cluster's process stays ready.
	merelyLags bool
}

var setbacks = []setback{
	{name: "full disk", begin: func(_ *yard, s *stall) { s.diskIsFull.Store(true) }, writeBytes: 200 << 10},
	{name: "hung disk", begin: func(_ *yard, s *stall) { s.diskHangs.Store(true) }, writeBytes: 250 << 10},
	{name: "hung state machine", begin: func(_ *yard, s *stall) { s.machineHangs.Store(true) }},
	{name: "slow state machine", begin: func(_ *yard, s *stall) { s.applyTime.Store(int64(2500 * time.Millisecond)) }, merelyLags: true},
	{name: "partition", begin: func(y *yard, s *stall) { y.cut(s, true) }, isolates: true},
	{name: "one-way partition", begin: func(y *yard, s *stall) { y.cut(s, false) }, writeBytes: 250 << 10, isolates: true},
	{name: "lost entries", begin: func(_ *yard, s *stall) { s.losesEntries.Store(true) }},
}

func TestNoCallerTrustsAMemberUnlessItKeepsUp(t *testing.T) {
	slow.Test(t)
	for _, l := range everyLayer {
		for _, fault := range setbacks {
			for _, role := range []string{"follower", "leader"} {
				// Neither fault makes a leader fall behind its group.
				if role == "leader" && (fault.merelyLags || fault.name == "lost entries") {
					continue
				}
				for _, load := range []string{"awake", "asleep"} {
					bubble.Run(t, fmt.Sprintf("%s/%s/%s/%s", l, fault.name, role, load), func(t *testing.T) {
						playSetback(newYard(t, l, nil), fault, role == "leader", load == "awake")
					})
				}
			}
		}
	}
}

// playSetback lets the group go on without one machine. A group that is not awake is idle before and after its bursts of writes.
func playSetback(y *yard, fault setback, hitsLeader, isAwake bool) {
	victim := y.leader()
	if !hitsLeader {
		victim = y.others(victim)[0]
	}
	healthy := y.others(victim)
	own, theirs := y.listen(victim), y.listen(healthy...)
	pass := func(seconds int) {
		for range 2 * seconds {
			if isAwake {
				y.write(0, healthy[0])
			}
			time.Sleep(500 * time.Millisecond)
		}
	}
	pass(6)
	require.Equal(y, !isAwake && y.layer != plainMember, victim.member().Status().Sleeping)
	endProbes := func() {}
	if !hitsLeader {
		endProbes = y.expectReady(false, healthy...)
	}

	fault.begin(y, victim)
	if hitsLeader {
		// A leader whose disk hangs keeps up until it has been replaced.
		y.write(fault.writeBytes, healthy[0])
		pass(10)
	}
	for range 24 {
		y.write(fault.writeBytes, healthy[0])
	}
	count := y.count
	// A cluster's process needs the longest: it waits until its replica is stuck, and then has a period of grace.
	for range 18 {
		victim.probe()
		pass(1)
	}

	applied, err := mileage.Do(y.Context(), victim.member(), struct{}{}, node.Mode(node.Stale))
	require.NoError(y, err)
	require.Less(y, applied, count, "the fault has had no effect")
	isReady, isBehind, _ := victim.probe()
	assert.Equal(y, y.layer == clusterProcess && fault.merelyLags, isReady, "whether /readyz passes")
	assert.True(y, isBehind, "the header is missing")
	if y.layer == clusterProcess && !fault.isolates {
		y.assertCurrent(own, count)
		routed, err := mileage.Do(y.Context(), victim.target, struct{}{}, node.Mode(node.Stale))
		assert.NoError(y, err)
		assert.GreaterOrEqual(y, routed, count, "a query has run on the replica that is behind")
	} else {
		for _, l := range own {
			assert.ErrorIs(y, l.err(), raft.ErrNoLeader, l.name)
		}
	}
	y.assertCurrent(theirs, count)
	endProbes()

	y.heal()
	for range 15 {
		victim.probe()
		pass(1)
	}
	defer y.expectReady(false, y.stalls...)()
	again := y.listen(victim)
	y.write(0, healthy[0])
	time.Sleep(time.Second)
	y.assertCurrent(again, y.count)
}

// The Host still applies the group's few writes, but a rolling restart that went on would stop them.
func TestNoHostKeepsUpWhileItsDiskHangs(t *testing.T) {
	slow.Test(t)
	synctest.Test(t, func(t *testing.T) {
		y := newYard(t, hostedMember, nil)
		victim := y.others(y.leader())[0]
		victim.diskHangs.Store(true)
		for range 20 {
			y.write(8<<10, y.leader())
			time.Sleep(500 * time.Millisecond)
		}
		isReady, _, _ := victim.probe()
		require.False(t, isReady)
	})
}

// An idle leader then sends heartbeats only to the member that lags, so no quorum answers them. Nothing reads here, because a read
// would make the leader ask a quorum.
func TestIdleLeaderKeepsUpBesideAMemberThatLags(t *testing.T) {
	slow.Test(t)
	addVoters := func(y *yard) { y.voters = append(y.voters, peerNumber(3), peerNumber(4)) }
	addLearner := func(y *yard) { y.learners = []raft.Peer{peerNumber(3)} }
	for _, c := range []calm{
		{name: "five voters", layers: everyLayer[1:], adjust: addVoters},
		{name: "learner", layers: everyLayer[1:2], adjust: addLearner},
	} {
		for _, l := range c.layers {
			for _, fault := range []setback{setbacks[0], setbacks[2]} {
				bubble.Run(t, fmt.Sprintf("%s/%s/%s", l, c.name, fault.name), func(t *testing.T) {
					y := newYard(t, l, c.adjust)
					followers := y.others(y.leader())
					victim := followers[len(followers)-1]
					defer y.expectReady(false, y.others(victim)...)()
					fault.begin(y, victim)
					for range 24 {
						y.write(fault.writeBytes, y.leader())
					}
					time.Sleep(25 * time.Second)
					isReady, _, _ := victim.probe()
					require.False(t, isReady && l == hostedMember, "the fault has had no effect")
				})
			}
		}
	}
}

// calm is a situation in which every member keeps up.
type calm struct {
	name   string
	layers []layer
	adjust func(*yard)
	play   func(*yard)
	// mayLag is set if a member may ask clients to prefer others, which it does after a shorter lag.
	mayLag bool
}

// writeEvery writes for twenty seconds.
func writeEvery(pause time.Duration) func(*yard) {
	return func(y *yard) {
		for end := time.Now().Add(20 * time.Second); time.Now().Before(end); time.Sleep(pause) {
			y.write(0, y.leader())
		}
	}
}

// writeAndIdle lets the group be busy, lightly loaded and idle in turn.
func writeAndIdle(y *yard) {
	writeEvery(200 * time.Millisecond)(y)
	writeEvery(1500 * time.Millisecond)(y)
	time.Sleep(20 * time.Second)
}

var calms = []calm{
	{name: "changing load", layers: everyLayer, play: writeAndIdle},
	{name: "rare writes", layers: everyLayer, play: writeEvery(7 * time.Second)},
	{name: "asleep", layers: everyLayer[1:], play: func(y *yard) {
		time.Sleep(5 * time.Second)
		for range 400 {
			time.Sleep(50 * time.Millisecond)
			require.True(y, y.leader().member().Status().Sleeping, "a probe or a listener has woken the group")
		}
	}},
	{name: "never level", layers: everyLayer, play: func(y *yard) {
		y.others(y.leader())[0].applyLag.Store(int64(time.Second))
		writeEvery(50 * time.Millisecond)(y)
	}},
	{name: "three seconds behind", layers: everyLayer, mayLag: true, play: func(y *yard) {
		y.others(y.leader())[0].applyLag.Store(int64(3 * time.Second))
		writeEvery(200 * time.Millisecond)(y)
	}},
	{name: "long command", layers: everyLayer, mayLag: true, play: func(y *yard) {
		for _, s := range y.stalls {
			s.applyTime.Store(int64(4 * time.Second))
		}
		writeEvery(6 * time.Second)(y)
	}},
	{name: "alone", layers: everyLayer, adjust: func(y *yard) { y.voters = y.voters[:1] }, play: writeAndIdle},
	{name: "learner", layers: everyLayer[:2], adjust: func(y *yard) { y.learners = []raft.Peer{peerNumber(3)} }, play: writeAndIdle},
	{name: "witness", layers: everyLayer[:1], adjust: func(y *yard) { y.voters[2].Priority = raft.Witness }, play: writeAndIdle,
		mayLag: true},
	{name: "rare heartbeats", layers: everyLayer[:2], adjust: func(y *yard) { y.electionTimeout = 30 * time.Second }, play: writeAndIdle},
	{name: "heartbeats of another library", layers: everyLayer[:1], play: writeAndIdle, adjust: func(y *yard) {
		for i := range y.ailments {
			y.ailments[i].lacksFreshness.Store(true)
		}
	}},
}

func TestNoCallerDoubtsAMemberThatKeepsUp(t *testing.T) {
	slow.Test(t)
	for _, c := range calms {
		for _, l := range c.layers {
			bubble.Run(t, fmt.Sprintf("%s/%s", l, c.name), func(t *testing.T) {
				y := newYard(t, l, c.adjust)
				listeners := y.listen(y.stalls...)
				defer y.expectReady(c.mayLag, y.stalls...)()
				c.play(y)
				time.Sleep(4 * time.Second)
				y.assertCurrent(listeners, y.count)
			})
		}
	}
}

func TestEveryOtherMemberKeepsUpInARollingRestart(t *testing.T) {
	slow.Test(t)
	for _, l := range everyLayer {
		bubble.Run(t, string(l), func(t *testing.T) {
			y := newYard(t, l, nil)
			for i, old := range slices.Clone(y.stalls) {
				others := y.others(old)
				endProbes := y.expectReady(false, others...)
				listeners := y.listen(others...)
				old.stop()
				for range 8 {
					y.write(0, others[0])
					time.Sleep(time.Second)
				}
				y.stalls[i] = y.start(i)
				for begun, isReady := time.Now(), false; !isReady; isReady, _, _ = y.stalls[i].probe() {
					require.Less(t, time.Since(begun), 5*time.Second, "the member is slow to get ready")
					time.Sleep(10 * time.Millisecond)
				}
				count, err := mileage.Do(t.Context(), y.stalls[i].member(), struct{}{}, node.Mode(node.Stale))
				require.NoError(t, err)
				require.Equal(t, y.count, count, "the member is ready before it has caught up")
				time.Sleep(5 * time.Second)
				y.assertCurrent(listeners, y.count)
				endProbes()
			}
		})
	}
}
