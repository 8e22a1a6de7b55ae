// History writes a random history of three groups to a log with small segments, one round for each
// run. Every run first verifies that the log has all earlier rounds.
//
//	history DIR SEED ROUND
//
// With seed 0 no segment is ever removed, so the files depend on nothing but the history. Odd
// rounds end without closing the log, as a killed process does.
package main

import (
	"bytes"
	"fmt"
	"log"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"

	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/raft"
)

const callsPerRound = 25

// group is the expected content of the log for one group.
type group struct {
	id        raft.GroupID
	hard      raft.HardState
	floor     raft.LogID   // the base that the last reset has set
	entries   []raft.Entry // after floor
	compacted raft.Index   // entries up to here may be missing
}

func (g *group) last() raft.Index { return g.floor.Index + raft.Index(len(g.entries)) }

func (g *group) idAt(i raft.Index) raft.LogID {
	if i == g.floor.Index {
		return g.floor
	}
	return g.entries[i-g.floor.Index-1].ID()
}

// next returns a random write that a member could make, and applies it to g.
func (g *group) next(rng *rand.Rand) logmanager.Write {
	w := logmanager.Write{Group: g.id}
	live := func() raft.Index {
		return g.compacted + 1 + raft.Index(rng.Uint64N(uint64(g.last()-g.compacted)))
	}
	if rng.IntN(4) == 0 {
		g.hard = raft.HardState{Term: g.hard.Term + 1, Vote: "p1", Incarnation: rng.Uint64N(2)}
		w.HardState = new(g.hard)
	}
	if rng.IntN(16) == 0 {
		w.Reset = raft.LogID{Term: g.hard.Term, Index: g.compacted + 1 + raft.Index(rng.IntN(12))}
		g.floor, g.compacted, g.entries = w.Reset, w.Reset.Index, nil
	}
	if g.last() > g.compacted && rng.IntN(4) == 0 {
		w.Truncate = live()
		g.entries = g.entries[:w.Truncate-1-g.floor.Index]
	}
	for range rng.IntN(5) {
		data := append(fmt.Append(nil, rng.Uint64()), make([]byte, rng.IntN(2)*rng.IntN(900))...)
		e, _ := raft.MakeEntry(nil, g.hard.Term, g.last()+1, raft.EntryKind(1+rng.IntN(3)), data)
		g.entries, w.Entries = append(g.entries, e), append(w.Entries, e)
	}
	if g.last() > g.compacted && rng.IntN(3) == 0 {
		w.Compact = live()
		g.compacted = w.Compact
	}
	return w
}

func (g *group) verify(s logmanager.Store) {
	got := must(s.Load(g.id))
	if base := got.Base.Index; got.HardState != g.hard || got.Last != g.idAt(g.last()) ||
		base < g.floor.Index || base > g.compacted || got.Base != g.idAt(base) {
		log.Fatalf("%s has %v and the entries after %v up to %v; want %v, and after %d up to %d",
			g.id, got.HardState, got.Base, got.Last, g.hard, g.compacted, g.last())
	}
	read := must(s.Read(g.id, got.Base.Index+1, g.last(), 1<<30, nil))
	if !slices.EqualFunc(read, g.entries[got.Base.Index-g.floor.Index:], func(a, b raft.Entry) bool {
		return bytes.Equal(a.AppendFrame(nil), b.AppendFrame(nil))
	}) {
		log.Fatalf("%s has other entries", g.id)
	}
}

func main() {
	seed, round := must(strconv.ParseUint(os.Args[2], 10, 64)), must(strconv.Atoi(os.Args[3]))
	rng, groups := rand.New(rand.NewPCG(seed, 0)), []*group{{id: "a"}, {id: "bb"}, {id: "ccc"}}
	call := func() (batch []logmanager.Write) {
		for range 1 + rng.IntN(3) {
			batch = append(batch, groups[rng.Uint64N(3-seed%3)].next(rng))
		}
		return batch
	}
	for range round * callsPerRound {
		call()
	}

	s := must(logmanager.OpenDir(os.Args[1], logmanager.SegmentOptions{
		Peer: "p1", Salt: uint64(round + 1), FirstSegmentBytes: 2048, MaxSegmentBytes: 4096,
	}))
	for _, g := range groups {
		g.verify(s)
	}
	if seed == 0 && round == 0 {
		e, _ := raft.MakeEntry(nil, 0, 1, raft.EntryCommand, []byte("keeps the first segment"))
		check(s.Write([]logmanager.Write{{Group: "pin", Entries: []raft.Entry{e}}}))
	}
	for range callsPerRound {
		check(s.Write(call()))
		check(s.Prepare())
	}
	if round%2 == 0 {
		check(s.Close())
	}
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func must[T any](v T, err error) T {
	check(err)
	return v
}
