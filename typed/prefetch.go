package typed

import (
	"slices"
	"time"

	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/typed/internal/schema"
	"github.com/jraft-go/jraft/typed/internal/store"
	"github.com/jraft-go/jraft/typed/internal/wire"
)

// prefetchWindow is how many committed entries are read ahead at once. In a replay, a batch may read more than the caches
// hold.
const prefetchWindow = 512

// prefetcher overlaps the reads of waiting commands on a slow disk; see [Isolated]. It belongs to the applier's goroutine.
type prefetcher struct {
	app   *registry
	gate  *schema.Gate
	store *store.Store
	// tried is the last index of the latest trial that was read ahead. Applying its entries needs no second prefetch.
	tried raft.Index
}

// WantsUpcoming implements bridge.Machine.
func (m *machine) WantsUpcoming() bool { return m.prefetcher.isWanted() }

func (p *prefetcher) isWanted() bool { return p.app.isolated && p.store.Disk().WantsPrefetch() }

// beforeTrial reads ahead for the commands of a trial.
func (p *prefetcher) beforeTrial(upcoming []raft.Entry, budget time.Duration) {
	if len(upcoming) > 0 {
		p.tried = upcoming[len(upcoming)-1].Index
		p.run(upcoming, budget)
	}
}

// beforeApply reads ahead for the first of the committed entries, and returns how many to apply before the next call.
func (p *prefetcher) beforeApply(entries []raft.Entry) (count int) {
	if !p.app.isolated || p.store.Disk() == nil {
		return len(entries)
	}
	count = min(len(entries), prefetchWindow)
	if count > 1 && entries[count-1].Index > p.tried && p.isWanted() {
		p.run(entries[:count], 0)
	}
	return count
}

// run calls only the methods, so keys, metrics and logs don't notice it.
func (p *prefetcher) run(entries []raft.Entry, budget time.Duration) {
	type call struct {
		command *method
		entry   raft.Entry
		arg     []byte
	}
	calls, version := make([]call, 0, len(entries)), p.gate.Group().Version
	for _, e := range entries {
		c, err := wire.DecodeEnvelope(e.Data)
		command := p.app.commands[string(c.Name)]
		if err != nil || command == nil || c.Refusal != nil || c.Since > version {
			continue
		}
		// All runs begin with the same state, so those of one alarm would all do the same part of its work.
		if !command.alarm || !slices.ContainsFunc(calls, func(earlier call) bool { return earlier.command == command }) {
			calls = append(calls, call{command, raft.Entry{Term: e.Term, Index: e.Index, Kind: e.Kind, Time: e.Time.UTC()}, c.Arg})
		}
	}
	p.store.Prefetch(len(calls), budget, func(i int, v store.View) {
		// The real run reports an argument that can't be decoded.
		_, _ = calls[i].command.run(v.State, calls[i].entry, calls[i].arg, v.LocalTimes)
	})
}
