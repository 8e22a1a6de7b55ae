package typed_test

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/kv/kvtest"
	"github.com/jraft-go/jraft/internal/test/bubble"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/rafttest"
)

var editSeeds = flag.Uint64("edit-seeds", 6, "how many seeds TestEditsCostAtMostTheCanary plays")

// Each seed draws a series of edits. One that rafttest.Schema accepts is rolled out to some or all members, and may be rolled
// back. Any other goes to one canary, and is rolled back. Meanwhile a client writes, and checks each result against a model.
//
// Only a canary with a refused edit may stop. Every write must succeed, and every member that answers has the model's state.
func TestEditsCostAtMostTheCanary(t *testing.T) {
	slow.Test(t)
	for seed := uint64(1); seed <= *editSeeds; seed++ {
		bubble.Run(t, fmt.Sprint(seed), func(t *testing.T) {
			var story []string
			t.Cleanup(func() {
				if t.Failed() {
					t.Logf("%s\nreplay: go test ./typed -run 'TestEditsCostAtMostTheCanary/^%d$' -edit-seeds %[2]d",
						strings.Join(story, "\n"), seed)
				}
			})
			g := &rollout{crew: newCrew(t, 3, 4*time.Millisecond), r: rand.New(rand.NewPCG(seed, 1)), mayStop: -1}
			g.note = func(format string, args ...any) { story = append(story, fmt.Sprintf(format, args...)) }
			g.play(rand.New(rand.NewPCG(seed, 2)))
		})
	}
}

// rollout is a group that runs releases of the program in edits_program_test.go.
type rollout struct {
	*crew
	r       *rand.Rand
	note    func(format string, args ...any)
	members [3]atomic.Pointer[choreMember]
	// mayStop is the canary with a refused edit, or -1.
	mayStop int
	// tallies has a key for each tally that the model has had.
	tallies sync.Map
	written atomic.Int64
}

type choreMember struct {
	choreRelease
	source choreSource
	// node is nil if the member has refused to start.
	node *node.Node
}

func (m *choreMember) runs() bool { return m.node != nil && m.node.Err() == nil }

func (g *rollout) play(traffic *rand.Rand) {
	released := choreSource{declared: "Worker", assumed: "Worker"}
	for i, peer := range g.peers {
		if g.r.IntN(2) == 0 {
			g.note("member %d is on disk", i)
			g.disks[i] = &kvtest.Disk{ChangeBytes: 256}
		}
		g.logs = append(g.logs, must(logmanager.OpenMemory(logmanager.SegmentOptions{Peer: peer.ID})))
		g.t.Cleanup(func() {
			g.stop(i)
			require.NoError(g.t, g.logs[i].Close())
		})
		g.deploy(i, released)
	}
	g.lead(0)
	ctx, cancel := context.WithCancel(g.t.Context())
	var client sync.WaitGroup
	client.Go(func() { g.write(ctx, traffic) })
	defer client.Wait()
	defer cancel()
	g.check()

	for range 6 {
		next, order := released.edited(g.r), g.r.Perm(3)
		if schemaAccepts(g.t, released.build(), next.build()) {
			order = order[:min(1+g.r.IntN(6), 3)]
		} else {
			g.note("Schema refuses the next edit")
			order, g.mayStop = order[:1], order[0]
		}
		for _, i := range order {
			g.deploy(i, next)
			g.disturb(i)
		}
		if len(order) == 3 && g.r.IntN(4) > 0 {
			released, order = next, nil
		}
		g.mayStop = -1
		for _, i := range order {
			g.deploy(i, released)
			g.check()
		}
		g.requireSameStates()
	}
}

// schemaVerdict keeps the last error of rafttest.Schema.
type schemaVerdict struct {
	testing.TB
	text string
}

func (v *schemaVerdict) Error(args ...any) { v.text = fmt.Sprint(args...) }
func (v *schemaVerdict) Log(...any)        {}

func schemaAccepts(t *testing.T, from, to choreRelease) bool {
	file, verdict := filepath.Join(t.TempDir(), "schema.txt"), &schemaVerdict{TB: t}
	rafttest.Schema(verdict, from, file)
	rafttest.Schema(verdict, to, file)
	return strings.Contains(verdict.text, "The next run passes")
}

func (g *rollout) deploy(i int, source choreSource) {
	// With a fresh snapshot, the new program has no command to replay.
	if g.r.IntN(4) == 0 {
		g.snapshot(i)
	}
	g.note("member %d starts with %+v", i, source)
	g.stop(i)
	release := source.build()
	g.machine = release.NewMachine
	n, err := node.Start(g.options(i))
	g.checkStop(i, err)
	g.nodes[i] = n
	g.members[i].Store(&choreMember{release, source, n})
}

func (g *rollout) checkStop(i int, cause error) {
	if i != g.mayStop || !errors.Is(cause, raft.ErrFormat) {
		require.NoError(g.t, cause, "member %d has stopped", i)
	}
}

func (g *rollout) snapshot(i int) {
	if m := g.members[i].Load(); m != nil && m.runs() {
		// A member may refuse a snapshot that another release could not read.
		_, err := m.node.Snapshot(g.t.Context())
		g.note("member %d takes a snapshot: %v", i, err)
	}
}

// disturb lets a member that has just got a new release lead, takes snapshots, and restarts members.
func (g *rollout) disturb(upgraded int) {
	for range 2 {
		g.check()
		m := g.members[upgraded].Load()
		switch kind, other := g.r.IntN(6), g.r.IntN(3); {
		case kind < 3 && m.runs():
			_, err := m.node.TransferLeadership(g.t.Context(), g.peers[upgraded].ID)
			g.note("member %d is to lead: %v", upgraded, err)
		case kind == 3:
			g.snapshot(other)
		case kind == 4:
			g.deploy(other, g.members[other].Load().source)
		}
	}
	g.check()
	m := g.members[upgraded].Load()
	if m.runs() && m.source.longerOrder && !g.members[(upgraded+1)%3].Load().source.longerOrder {
		_, err := m.order(g.t.Context(), m.node, longerChoreOrder{Urgent: true}, "urgent")
		require.ErrorIs(g.t, err, raft.ErrVersion)
	}
}

// check waits for some writes, and then checks all members.
func (g *rollout) check() {
	for enough := g.written.Load() + 6; g.written.Load() < enough; time.Sleep(100 * time.Millisecond) {
		require.False(g.t, g.t.Failed(), "the client has failed")
	}
	ctx, cancel := context.WithTimeout(g.t.Context(), time.Minute)
	defer cancel()
	for i := range g.members {
		m := g.members[i].Load()
		if m.node == nil {
			continue
		}
		tally, err := m.tally.Do(ctx, m.node, none{})
		g.checkStop(i, err)
		_, known := g.tallies.Load(tally)
		require.True(g.t, known || err != nil, "member %d differs from the model after %d commands", i, tally.Commands)
	}
}

// write sends one command after the other, until ctx ends.
func (g *rollout) write(ctx context.Context, r *rand.Rand) {
	var model []longerChoreOrder
	var tally choreTally
	names := []string{"", "ann"}
	for id := 1; ; id++ {
		o, want := longerChoreOrder{Worker: names[r.IntN(2)], Team: names[r.IntN(2)]}, 0
		first := slices.IndexFunc(model, func(c longerChoreOrder) bool { return c.Worker == o.Worker })
		if r.IntN(20) >= len(model) {
			o.ID, want = id, id
			model = append(model, o)
		} else if first >= 0 {
			want = model[first].ID
			model = slices.Delete(model, first, first+1)
		}
		tally = tally.after(want)
		g.tallies.Store(tally, true)

		got, err := g.send(ctx, o, id)
		if ctx.Err() != nil {
			return
		}
		if err != nil || got != want {
			g.t.Errorf("command %d, %+v, returns %d and the error %v; want %d", id, o, got, err, want)
			return
		}
		g.written.Add(1)
		time.Sleep(100 * time.Millisecond)
	}
}

// send tries one member after the other, for long enough to outlast an election. The gate must never refuse the command.
func (g *rollout) send(ctx context.Context, o longerChoreOrder, id int) (result int, err error) {
	ctx, cancel := context.WithTimeout(ctx, 20*time.Second)
	defer cancel()
	for i := id; ctx.Err() == nil; i++ {
		if m := g.members[i%3].Load(); m.node != nil {
			result, err = m.order(ctx, m.node, o, fmt.Sprint(id))
			if err == nil || (errors.Is(err, raft.ErrVersion) && m.runs()) {
				break
			}
		}
		time.Sleep(20 * time.Millisecond)
	}
	return result, err
}
