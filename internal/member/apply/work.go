package apply

import "github.com/jraft-go/jraft/raft"

// Work is a batch of work for an applier, and also serves as its queue. Entries, Waiters, Late and Restore accumulate
// until they are done. Of the other fields, only the newest value counts.
type Work struct {
	Entries []raft.Entry // the entries that follow those enqueued before
	Waiters []Waiter     // one for each entry, nil where nobody waits
	Restore *Restoration // a snapshot to restore after Entries, or nil
	Late    []Late       // the waiters that arrived after their entries were enqueued
	Leads   raft.Term    // the term in which this member is the leader, or 0
	Cause   error        // why the member no longer leads
	Keep    bool         // see [Applier.KeepResults]

	kept     bool // Keep was set for some of the entries
	restores []restore

	// done records the progress of Do. User code may end the goroutine at any point, and finish then continues from
	// there.
	done struct{ entries, restores, late int }
}

// restore is a queued snapshot that is restored between two entries.
type restore struct {
	after int // the number of entries to apply first
	Restoration
}

// Late is a waiter that arrived after its entry was enqueued. See [Applier.Answer].
type Late struct {
	At     raft.LogID
	Waiter Waiter
}

// Target executes [Work]. It is an [Applier], or a wrapper around one.
type Target interface {
	Lead(term raft.Term, cause error) error             // see [Applier.Lead]
	KeepResults(on bool)                                // see [Applier.KeepResults]
	Apply(entries []raft.Entry, waiters []Waiter) error // see [Applier.Apply]
	Restore(s Snapshot) error                           // see [Applier.Restore]
	Answer(at raft.LogID, w Waiter)                     // see [Applier.Answer]
}

// Empty reports whether there is nothing to apply, restore or answer.
func (w *Work) Empty() bool {
	return len(w.Entries)+len(w.Late)+len(w.restores) == 0 && w.Restore == nil
}

// Add appends more to the queue w. It copies the slices.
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

// Take returns everything in the queue w, and leaves w empty, reusing the slices of spare.
func (w *Work) Take(spare Work) Work {
	all := *w
	*w = Work{Entries: spare.Entries[:0], Waiters: spare.Waiters[:0], Late: spare.Late[:0],
		restores: spare.restores[:0], Leads: all.Leads, Keep: all.Keep, kept: all.Keep}
	return all
}

// Do executes work that was taken from a queue. It ignores errors, because they are final and the applier retains them.
func (w *Work) Do(t Target) {
	_ = t.Lead(w.Leads, w.Cause)
	if w.kept {
		t.KeepResults(true)
	}
	w.finish(t)
	t.KeepResults(w.Keep)
}

// finish applies the entries that are left, restores the snapshots between them, and answers the
// late waiters.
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
