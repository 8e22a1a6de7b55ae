package metadata

import (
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

// LastComparison returns when the members' states were last compared, under any leader. So a change of leader does not
// postpone the next comparison.
func (r *Review) LastComparison(own *Own) time.Duration { return max(own.digestedAt, r.since) }

// verify starts or finishes a comparison of the members' state digests. It reports whether it changed the
// configuration.
func (r *Review) verify(next *raft.Configuration, h *Evidence) bool {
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
	conf *raft.Configuration, h *Evidence,
) (map[raft.PeerID]*message.Report, bool) {
	if r.index != conf.Verification.Pending {
		*r = Review{index: conf.Verification.Pending, since: h.Now}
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
