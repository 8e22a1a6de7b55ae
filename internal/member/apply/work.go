package apply

import "github.com/jraft-go/jraft/raft"

// Work is a batch of work for an applier. A Work also serves as a queue, into which [Work.Add] merges further batches.
// Merging appends the entries, waiters and snapshots, and keeps only the newest value of the other fields.
type Work struct {
	// Entries are the committed entries to apply. They must follow the previously enqueued entries without a gap.
	Entries []raft.Entry
	Waiters []Waiter     // one for each entry, nil where nobody waits
	Restore *Restoration // a snapshot to restore after Entries, or nil
	// Late holds the callers of forwarded commands whose entries were queued for applying before the leader's reply
	// arrived.
	Late  []Late
	Leads raft.Term // the term in which this member is the leader, or 0
	// Cause is the reason why this member lost its leadership.
	Cause error
	// Keep makes the applier cache recent results, for commands that were forwarded to the leader. See
	// [Applier.KeepResults].
	Keep bool

	// kept is true if Keep was set in any batch merged into this Work. That batch's results must be cached even if a
	// later batch has cleared Keep.
	kept     bool
	restores []restore

	// done counts the items that have been processed. If user code interrupts the work with runtime.Goexit,
	// [Work.finish] resumes from these positions.
	done struct{ entries, restores, late int }
}

// restore is a queued snapshot that is restored between two entries.
type restore struct {
	// after is how many of Work.Entries must be applied before the snapshot is restored.
	after int
	Restoration
}

// Late is a caller that waits for a command forwarded to the leader. The leader's reply came after the entry was queued
// for applying, so [Applier.Answer] must look up the result.
type Late struct {
	At     raft.LogID
	Waiter Waiter
}

// Target executes [Work]. It is an [Applier], or a wrapper around one.
type Target interface {
	// Lead behaves like [Applier.Lead].
	Lead(term raft.Term, cause error) error
	// KeepResults behaves like [Applier.KeepResults].
	KeepResults(on bool)
	// Apply behaves like [Applier.Apply].
	Apply(entries []raft.Entry, waiters []Waiter) error
	// Restore behaves like [Applier.Restore].
	Restore(s Snapshot) error
	// Answer behaves like [Applier.Answer].
	Answer(at raft.LogID, w Waiter)
}

// Empty reports whether w has no entries to apply, no snapshots to restore, and no waiters to notify.
func (w *Work) Empty() bool {
	return len(w.Entries)+len(w.Late)+len(w.restores) == 0 && w.Restore == nil
}

// Add appends a batch of work to the queue w. It copies the batch's slices.
func (w *Work) Add(more *Work) {
	w.Entries = append(w.Entries, more.Entries...)
	w.Waiters = append(w.Waiters, more.Waiters...)
	w.Late = append(w.Late, more.Late...)
	if more.Restore != nil {
		w.restores = append(w.restores, restore{len(w.Entries), *more.Restore})
	}
	w.Leads, w.Keep, w.kept = more.Leads, more.Keep, w.kept || more.Keep
	if more.Cause != nil {
		w.Cause = more.Cause
	}
}

// Take empties the queue w and returns its content. To avoid allocations, w then reuses the slices of the argument,
// which the caller must no longer use.
func (w *Work) Take(spare Work) Work {
	all := *w
	*w = Work{Entries: spare.Entries[:0], Waiters: spare.Waiters[:0], Late: spare.Late[:0],
		restores: spare.restores[:0], Leads: all.Leads, Keep: all.Keep, kept: all.Keep}
	return all
}

// Do executes a batch of work on t. It ignores errors, because the applier stores its fatal error and applies nothing
// more.
func (w *Work) Do(t Target) {
	_ = t.Lead(w.Leads, w.Cause)
	if w.kept {
		t.KeepResults(true)
	}
	w.finish(t)
	t.KeepResults(w.Keep)
}

// finish executes the part of w that is not done yet. It applies the entries and restores the snapshots in log order,
// and then notifies the waiters in w.Late.
func (w *Work) finish(t Target) {
	for w.done.restores < len(w.restores) {
		next := &w.restores[w.done.restores]
		w.applyUpTo(t, next.after)
		w.done.restores++
		next.do(t)
	}
	w.applyUpTo(t, len(w.Entries))
	for w.done.late < len(w.Late) {
		late := w.Late[w.done.late]
		w.done.late++
		t.Answer(late.At, late.Waiter)
	}
}

func (w *Work) applyUpTo(t Target, end int) {
	from := w.done.entries
	w.done.entries = end
	_ = t.Apply(w.Entries[from:end], w.Waiters[from:end])
}

func (r *restore) do(t Target) {
	defer r.Done()
	_ = t.Restore(r.Reader)
}
