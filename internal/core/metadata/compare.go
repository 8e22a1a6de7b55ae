package metadata

import (
	"math"
	"slices"
	"time"

	"github.com/jraft-go/jraft/ballotbox"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// Comparing the members' state machines takes two configuration entries. The first starts the comparison, by setting
// Verification.Pending to its own index. Each member captures its state when it applies that entry, and sends a digest
// of the state to the leader. The second entry records the result. Commands continue in between, and any leader can
// finish a comparison that another began.

// slowDigest limits the wait for slow members' state digests, as a multiple of the time that a majority took to answer.
const slowDigest = 10

const never = time.Duration(math.MaxInt64)

// NextComparison returns when this leader should begin the next periodic comparison. It counts from the last comparison under
// any leader, so a change of leader does not postpone the next one.
func (v *View) NextComparison() time.Duration {
	if v.Settings.VerifyInterval <= 0 {
		return never
	}
	last := max(v.State.digestedAt, v.Review.since)
	return last + min(v.Settings.VerifyInterval, never-last)
}

// comparisonDue reports whether this leader should begin the periodic comparison now.
func (v *View) comparisonDue() bool { return !v.State.waits && v.Now >= v.NextComparison() }

// Comparison reports whether this member wants the group to compare its states now, and whether a comparison is running.
func (v *View) Comparison() (wanted, running bool) {
	conf := v.Log.Configuration()
	if v.Leader == "" || conf.Life == 0 {
		return false, false
	}
	running = conf.Verification.Pending != 0
	due := v.leads() && !running && v.Now >= v.NextComparison()
	return due || v.State.wantsComparison(conf), running
}

// verify starts or finishes a comparison of the members' state digests. It reports whether it changed the
// configuration.
func (r *Review) verify(next *raft.Configuration, h *evidence) bool {
	v := &next.Verification
	if v.Pending != 0 {
		digests, complete := r.collectDigests(next, h)
		if complete {
			*v = compare(next, digests)
		}
		return complete
	}
	asks := func(p raft.Peer) bool {
		said := h.Reports[p.ID]
		return said != nil && said.VerifyAfter <= h.Commit && unmet(said.VerifyAfter, v)
	}
	if !h.ComparisonDue && !slices.ContainsFunc(next.Members(), asks) {
		return false
	}
	v.Pending = h.Last + 1
	return true
}

// collectDigests returns the reports that have a digest for the pending state comparison, and whether the leader
// should stop waiting for more.
func (r *Review) collectDigests(
	conf *raft.Configuration, h *evidence,
) (map[raft.PeerID]*message.Report, bool) {
	if r.index != conf.Verification.Pending {
		r.comparison = comparison{index: conf.Verification.Pending, since: h.Now}
	}
	digests := map[raft.PeerID]*message.Report{}
	var awaited []raft.PeerID
	for _, p := range conf.Members() {
		switch said := h.Reports[p.ID]; {
		case p.Priority == raft.Witness:
		case said == nil || said.Digest.Index != r.index:
			if slices.Contains(h.Expected, p.ID) {
				awaited = append(awaited, p.ID)
			}
		case said.Digest.Sum != message.Sum{}:
			digests[p.ID] = said
		}
	}
	answered := func(id raft.PeerID) bool { return !slices.Contains(awaited, id) }
	if r.until == 0 && len(digests) > 0 && ballotbox.Agreed(conf, answered) {
		r.until = h.Now + max(slowDigest*(h.Now-r.since), h.Patience)
	}
	return digests, len(awaited) == 0 || (r.until != 0 && h.Now >= r.until)
}

// compare classifies members by their state digests. Agreed members match the majority. Diverged members differ from
// it. Disputed members differ only from a member outside any majority. Equal digests count across state machine
// versions, but different digests from different versions prove nothing. Members stay Diverged or Disputed until a
// comparison clears them.
func compare(conf *raft.Configuration, digests map[raft.PeerID]*message.Report) raft.Verification {
	right := majorityDigest(conf, digests)
	before := &conf.Verification
	v := raft.Verification{Index: before.Pending}
	for _, p := range conf.Members() {
		own, differs, outvoted := digests[p.ID], false, false
		// order: map iteration order does not matter, because the loop only checks whether any digest differs.
		for _, other := range digests {
			if own != nil && other.Version == own.Version && other.Digest != own.Digest {
				differs, outvoted = true, outvoted || other.Digest == right
			}
		}
		switch {
		case own != nil && own.Digest == right:
			v.Agreed = append(v.Agreed, p.ID)
		case outvoted || slices.Contains(before.Diverged, p.ID):
			v.Diverged = append(v.Diverged, p.ID)
		case differs || slices.Contains(before.Disputed, p.ID):
			v.Disputed = append(v.Disputed, p.ID)
		}
	}
	// A former member may return with its wrong state.
	for _, id := range before.Diverged {
		if _, member := conf.Peer(id); !member {
			v.Diverged = append(v.Diverged, id)
		}
	}
	return v
}

// majorityDigest returns the state digest that a majority of the voters has, or zero. Unless all voters agree, it
// ignores members that are known to have diverged, because others may have copied their wrong state.
func majorityDigest(
	conf *raft.Configuration, digests map[raft.PeerID]*message.Report,
) message.Digest {
	for _, p := range conf.Voters {
		r := digests[p.ID]
		same := func(id raft.PeerID) bool { return digests[id] != nil && digests[id].Digest == r.Digest }
		dissents := func(v raft.Peer) bool { return !same(v.ID) && v.Priority != raft.Witness }
		confirms := func(id raft.PeerID) bool {
			return same(id) && !slices.Contains(conf.Verification.Diverged, id)
		}
		if r != nil && (ballotbox.Agreed(conf, confirms) || !slices.ContainsFunc(conf.Voters, dissents)) {
			return r.Digest
		}
	}
	return message.Digest{}
}

// NoteRestore calls [Own.StateReplaced] if e, an entry of kind [raft.EntryRestore], is the last chunk of a backup.
func (o *Own) NoteRestore(e *raft.Entry) {
	if chunk, err := message.DecodeRestoreChunk(e.Data); err == nil && chunk.Last {
		o.StateReplaced(e.Index)
	}
}
