package datadir

import (
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/disk/logarchive"
	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/raft"
)

// termLog is a store whose entry i has the term terms[i].
type termLog struct {
	logmanager.Store
	terms []raft.Term
}

func (l termLog) Read(_ raft.GroupID, first, _ raft.Index, _ int, into []raft.Entry) ([]raft.Entry, error) {
	return append(into, raft.Entry{Index: first, Term: l.terms[first]}), nil
}

// committedTerm is even. The odd terms are those of leaders whose entries were replaced.
func committedTerm(i raft.Index) raft.Term { return raft.Term(2 * i) }

// replicaWith has the committed entries after base up to good, and replaced ones from there up to last.
func replicaWith(base, good, last raft.Index, knowsBase bool) *Stopped {
	log := termLog{}
	for i := range last + 1 {
		log.terms = append(log.terms, min(committedTerm(i), committedTerm(good)+1))
	}
	part := logarchive.Part{Base: raft.LogID{Index: base}, Last: last}
	if knowsBase {
		part.Base.Term = committedTerm(base)
	}
	return &Stopped{
		Report: &Report{Last: raft.LogID{Term: log.terms[last], Index: last}}, Parts: []logarchive.Part{part},
		history: &logarchive.History{}, firstLive: base + 1, log: log,
	}
}

func TestJoinedLogReachesBackWithoutReplacedEntries(t *testing.T) {
	const end = 20
	for seed := range uint64(2000) {
		r, knowsBase := rand.New(rand.NewPCG(seed, 0)), seed%2 == 0
		var replicas []*Stopped
		// A replica vouches for entry i if it has that entry, and knows the term of its predecessor.
		var has, vouches [end + 1]bool
		for n := range 5 {
			base := raft.Index(r.IntN(end - 1))
			good := base + 1 + raft.Index(r.IntN(int(min(8, end-1-base))))
			last := good + raft.Index(r.IntN(6))
			if n == 2 {
				good, last = end, end
			}
			replicas = append(replicas, replicaWith(base, good, last, knowsBase))
			for i := base + 1; i <= good; i++ {
				has[i], vouches[i] = true, vouches[i] || knowsBase || i > base+1
			}
		}
		first := raft.Index(end)
		for vouches[first] && has[first-1] {
			first--
		}

		joined := Join(replicas)[0]

		require.Equal(t, first-1, joined.Parts[len(joined.Parts)-1].Base.Index, "seed %d", seed)
		require.EqualValues(t, end+1-first, joined.Count(first, joined.Last.Index), "seed %d", seed)
		next := first
		require.NoError(t, joined.Entries(first, end, func(e *raft.Entry) error {
			require.Equal(t, raft.LogID{Term: committedTerm(next), Index: next}, e.ID(), "seed %d", seed)
			next++
			return nil
		}))
		require.EqualValues(t, end+1, next, "seed %d", seed)
		for i, p := range joined.Parts[1:] {
			require.Less(t, joined.Parts[i].Last, p.Base.Index, "seed %d", seed)
		}
	}
}
