package core

import (
	"slices"
	"time"

	"github.com/jraft-go/jraft/ballotbox"
	"github.com/jraft-go/jraft/internal/envelope"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// States are compared with two configuration entries. The first names its own index as pending:
// each member pins its state when it applies that entry, and reports the digest when it has it. The
// second has the result. Commands go on in between, and any leader can finish what another began.

// slowDigest is how many times longer than a majority the other members may take for their digests.
const slowDigest = 10

// verifier is a member's own part in comparisons.
type verifier struct {
	digest      message.Digest // the newest one
	digestedAt  time.Duration  // when that was ready, or the member was started
	wantedAfter raft.Index     // see [Core.VerifyAfter]
	waits       bool           // for its Host's permission to ask, see [Core.DeferComparisons]
	appealed    bool           // see appeal
	named       bool           // as diverged or disputed, at the last heartbeat
	soundness   soundness
}

func (v *verifier) hasNews(noted *raft.Verification) bool {
	return noted.Pending != 0 && noted.Pending == v.digest.Index || unmet(v.asksAfter(), noted)
}

// asksAfter returns the index after which this member asks for a comparison now; 0: for none.
func (v *verifier) asksAfter() raft.Index {
	if v.waits {
		return 0
	}
	return v.wantedAfter
}

// unmet reports whether a comparison is wanted after an index, and none has begun since.
func unmet(after raft.Index, noted *raft.Verification) bool {
	return after != 0 && max(noted.Index, noted.Pending) <= after
}

// comparison is what a leader keeps about the pending comparison.
type comparison struct {
	index raft.Index
	since time.Duration
	until time.Duration // when it stops waiting for the rest; 0: no majority has answered yet
}

// Digested reports the digest of this member's state, for a pending comparison that it has applied.
func (c *Core) Digested(now time.Duration, d message.Digest) {
	c.advance(now)
	c.verifier.digest, c.verifier.digestedAt = d, now
}

// VerifyAfter asks for a comparison of the states at a later index than i, which is committed. The
// result appears in the configuration.
func (c *Core) VerifyAfter(now time.Duration, i raft.Index) {
	c.advance(now)
	c.verifier.wantedAfter = max(c.verifier.wantedAfter, i)
}

// DeferComparisons keeps this member from asking for a comparison, or lets it again. It still takes
// part in those that others ask for.
func (c *Core) DeferComparisons(now time.Duration, waits bool) {
	c.advance(now)
	c.verifier.waits = waits
}

// Comparison reports whether this member would ask for a comparison now, and whether one runs.
func (c *Core) Comparison() (wanted, running bool) {
	conf := c.configuration()
	if c.leader == "" || conf.Life == 0 {
		return false, false
	}
	running = conf.Verification.Pending != 0
	due := c.role == Leader && !running && c.now >= c.scheduledComparison()
	return due || unmet(c.verifier.wantedAfter, &conf.Verification), running
}

// Compared returns the index of the last comparison whose result is in the log.
func (c *Core) Compared() raft.Index { return c.configuration().Verification.Index }

// appeal asks for a comparison if the last one has not confirmed this member's state. It may have
// been rebuilt since it was named, or have shed the finding by being removed and added. It asks
// when it has caught up: once after its start, and once whenever a finding about it has ended.
func (c *Core) appeal() {
	v, noted := &c.verifier, &c.configuration().Verification
	named := slices.Contains(noted.Diverged, c.o.ID) || slices.Contains(noted.Disputed, c.o.ID)
	if v.named && !named {
		v.appealed = false
	}
	v.named = named
	if v.appealed || !c.wasCurrent || c.hasBacklog() || c.applied < c.configuration().Index {
		return
	}
	_, member := c.configuration().Peer(c.o.ID)
	v.appealed = member && noted.Pending == 0
	if v.appealed && noted.Index != 0 && !slices.Contains(noted.Agreed, c.o.ID) {
		v.wantedAfter = max(v.wantedAfter, c.applied)
	}
}

// scheduledComparison returns when this leader's schedule calls for a comparison. It counts from
// this member's part in the last one, so that changes of the leader don't postpone it.
func (c *Core) scheduledComparison() time.Duration {
	if c.o.VerifyInterval <= 0 {
		return never
	}
	last := max(c.verifier.digestedAt, c.leading.comparison.since)
	return last + min(c.o.VerifyInterval, never-last)
}

// verificationDue reports whether that time has come, and this member may ask.
func (c *Core) verificationDue() bool {
	return !c.verifier.waits && c.now >= c.scheduledComparison()
}

// verify begins or finishes a comparison, and reports whether it did.
func (c *Core) verify(next *raft.Configuration) bool {
	v := &next.Verification
	if v.Pending != 0 {
		digests, complete := c.collectDigests(next)
		if complete {
			*v = compare(next, digests)
		}
		return complete
	}
	asks := func(p raft.Peer) bool {
		r := c.reportOf(p.ID)
		return r != nil && r.VerifyAfter <= c.box.Commit() && unmet(r.VerifyAfter, v)
	}
	if !c.verificationDue() && !slices.ContainsFunc(next.Members(), asks) {
		return false
	}
	v.Pending = c.tail.Last().Index + 1
	return true
}

// collectDigests returns the reports that have a digest for the pending comparison, and whether no
// other is worth waiting for.
func (c *Core) collectDigests(conf *raft.Configuration) (map[raft.PeerID]*message.Report, bool) {
	k := &c.leading.comparison
	if k.index != conf.Verification.Pending {
		*k = comparison{index: conf.Verification.Pending, since: c.now}
	}
	digests := map[raft.PeerID]*message.Report{}
	var awaited []raft.PeerID
	for _, p := range conf.Members() {
		switch r := c.reportOf(p.ID); {
		case r == nil || r.Digest.Index != k.index:
			if c.mayReport(p.ID) {
				awaited = append(awaited, p.ID)
			}
		case r.Digest.Sum != message.Sum{}:
			digests[p.ID] = r
		}
	}
	answered := func(id raft.PeerID) bool { return !slices.Contains(awaited, id) }
	if k.until == 0 && len(digests) > 0 && ballotbox.Agreed(conf, answered) {
		k.until = c.now + max(slowDigest*(c.now-k.since), c.times.catchUp)
	}
	return digests, len(awaited) == 0 || k.until != 0 && c.now >= k.until
}

// mayReport reports whether a member is there and understands comparisons, or it is too early in
// this term to know.
func (c *Core) mayReport(id raft.PeerID) bool {
	return c.understands(id, envelope.Revision1) || c.now-c.leading.since < c.o.ElectionTimeout
}

// compare returns the result of the pending comparison. Digests of different versions may be equal,
// but if they are not, that proves nothing. What is not decided now stays as it was.
func compare(conf *raft.Configuration, digests map[raft.PeerID]*message.Report) raft.Verification {
	right := majorityDigest(conf, digests)
	before := &conf.Verification
	v := raft.Verification{Index: before.Pending}
	for _, p := range conf.Members() {
		own, differs, outvoted := digests[p.ID], false, false
		for _, other := range digests { // order: it only asks whether there is one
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
	return v
}

// majorityDigest returns the digest that a majority of the voters has; zero: there is none.
//
// A member that is known to have diverged is no witness: another one may agree with it because it
// has a copy of its state. It counts only if all voters agree, so that no voter is outvoted.
func majorityDigest(
	conf *raft.Configuration, digests map[raft.PeerID]*message.Report,
) message.Digest {
	for _, p := range conf.Voters {
		r := digests[p.ID]
		same := func(id raft.PeerID) bool { return digests[id] != nil && digests[id].Digest == r.Digest }
		dissents := func(v raft.Peer) bool { return !same(v.ID) }
		witness := func(id raft.PeerID) bool {
			return same(id) && !slices.Contains(conf.Verification.Diverged, id)
		}
		if r != nil && (ballotbox.Agreed(conf, witness) || !slices.ContainsFunc(conf.Voters, dissents)) {
			return r.Digest
		}
	}
	return message.Digest{}
}
