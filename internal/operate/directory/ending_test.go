package directory

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/operate/notice"
	"github.com/jraft-go/jraft/raft"
)

// Groups are deleted while processes catch up by chance, polls are slow, and leaders change.
// Process e is lost, and never answers.
func TestTheCollectorWaitsForEveryProcessThatMayServe(t *testing.T) {
	const patience, expiry, faults = 5 * time.Second, 11 * time.Second, 60 * time.Second
	for seed := range uint64(100) {
		d, r := newTester(t), rand.New(rand.NewPCG(seed, 0))
		c := Collector{Patience: patience, Expiry: expiry}
		copies, written := map[raft.PeerID]raft.Index{}, map[raft.Index]time.Duration{}
		var now time.Duration
		do := func(cmd Command) { d.do(cmd); written[d.Index] = now }
		lost := ids{"e"}[:seed%2]
		allHave := func(i raft.Index) bool {
			return min(copies["a"], copies["b"], copies["c"], copies["d"]) >= i
		}
		change := func() {
			switch name := fmt.Sprint("g", r.IntN(4)); {
			case now >= faults || d.Reserved(name):
			case d.record(name).Phase == "":
				do(Command{Delete: &Delete{name, d.ready(name).Created, true}})
			case r.IntN(4) == 0:
				do(Command{Ended: []raft.GroupID{d.record(name).ID}})
			}
		}
		for now < 2*faults {
			change()
			if now < faults && r.IntN(30) == 0 {
				c = Collector{Patience: patience, Expiry: expiry}
			}
			_, due := c.Observe(d.State, now)
			poll := Poll{Index: d.Index, Lost: lost}
			for _, p := range d.Processes() {
				if !slices.Contains(lost, p.ID) && (now >= faults || r.IntN(3) > 0) {
					copies[p.ID] = d.Index
				} else {
					poll.Behind = append(poll.Behind, p.ID)
				}
			}
			now += time.Duration(r.Int64N(int64(time.Second)))
			change()
			if !due {
				continue
			}
			for _, cmd := range c.Decide(d.State, now, poll) {
				for _, id := range cmd.Ended {
					g, _ := d.GroupByID(id)
					require.True(t, allHave(g.Changed) && (len(lost) > 0 || copies["e"] >= g.Changed), seed)
					require.GreaterOrEqual(t, now-written[g.Changed], patience, seed)
				}
				for _, at := range d.reserved {
					known := allHave(at) && copies["e"] >= at
					require.True(t, at > cmd.Release || known || now-written[at] >= expiry, seed)
				}
				do(cmd)
			}
		}
		waits, _ := c.Observe(d.State, now)
		require.False(t, waits, "seed %d: a group or a name is left", seed)
		require.Zero(t, d.Len(), seed)
	}
}

func TestOnlyARetirementReleasesAProcessThatMayServeADeletedGroup(t *testing.T) {
	d := newTester(t)
	g := d.ready("g")
	voter, seen := g.Replicas[0], map[raft.GroupID]bool{g.ID: true}
	require.False(t, g.Lists("e"))
	needed := func() []bool {
		return []bool{d.Needs(voter, seen), d.Needs("e", seen), d.Needs("e", nil)}
	}
	require.Equal(t, []bool{true, false, true}, needed())
	d.do(Command{Delete: &Delete{"g", g.Created, true}})
	require.Equal(t, []bool{true, false, true}, needed())
	for _, id := range (ids{voter, "e"}) {
		d.do(Command{SetState: &SetState{id, notice.Retired}})
	}
	require.Equal(t, []bool{false, false, false}, needed())
}

// A process that reaches the directory only through others counts as dead. It is forgotten as soon as those stop
// hearing it, and then still trusts its copy.
func TestANameStaysReservedForAProcessThatWasJustForgotten(t *testing.T) {
	const expiry = 11 * time.Second
	d := newTester(t)
	g := d.ready("g")
	c := Collector{Patience: time.Second, Expiry: expiry}
	d.do(Command{Delete: &Delete{"g", g.Created, true}})
	d.do(Command{Ended: []raft.GroupID{g.ID}})
	c.Observe(d.State, 5*time.Second)

	require.Empty(t, c.Decide(d.State, expiry, Poll{Index: d.Index, Partial: true}))
	require.Equal(t, []Command{{Release: d.Index}}, c.Decide(d.State, expiry, Poll{Index: d.Index}))
}
