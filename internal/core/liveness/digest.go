package liveness

import (
	"slices"
	"time"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// This file checks that two Hosts agree on which groups rely on the Host-to-Host heartbeats instead of their own. Each
// Host hashes the name and term of every such group, and sends the XOR of the hashes as a digest. If the digests
// differ, the Hosts split the groups into 256 buckets and send one digest per bucket, to find the groups on which they
// disagree.

// These constants say how long two Hosts may disagree on which groups rely on their heartbeats. Brief disagreements are
// normal, because the Hosts record a change at different times. After the delay, the affected groups must confirm their
// state, which costs a healthy group one round of heartbeats.
const (
	// singleAfter is how many heartbeat intervals two Hosts' digests may differ by exactly one group's hash, before
	// that group is rechecked.
	singleAfter = 2
	// bucketAfter is how many election timeouts two Hosts' digests of a bucket of groups may differ, before all groups
	// in the bucket are rechecked. It is long enough for the cheaper recheck of a single group to finish first.
	bucketAfter = 3
)

// digest summarizes which groups rely on the Host heartbeats between this Host and one peer.
type digest struct {
	sum     uint32
	buckets [message.DigestBuckets]uint32
	// differs records, for each bucket of groups, how this Host's digest differs from the peer's. It is nil while the
	// digests match.
	differs *[message.DigestBuckets]difference
}

// difference records how two Hosts' digests of one bucket of groups differ. Its field "by" is the XOR of the two
// digests.
type difference struct {
	by uint32
	// since is when the two Hosts' digests of this bucket of groups began to differ, or when all those groups were last
	// rechecked.
	since time.Duration
	// bySince is when the XOR of the two Hosts' digests last changed. It is also reset whenever a recheck of the groups
	// is due.
	bySince time.Duration
}

// toggle adds a group and its term to the digest. If the digest already contains that pair, toggle removes it.
func (d *digest) toggle(l *Links, term raft.Term) {
	d.sum ^= l.supportHash(term)
	d.buckets[l.bucket()] ^= l.supportHash(term)
}

// compare checks whether a peer agrees with this Host on which groups rely on Host heartbeats, using the digest in the
// peer's heartbeat. If they keep disagreeing, it asks the affected groups to confirm their state.
func (t *Table) compare(p *peer, b *message.HostHeartbeat) {
	d := &p.digest
	if b.Digest == d.sum || !p.link.Up {
		d.differs = nil
		return
	}
	if b.Buckets == nil {
		// Wait for the more detailed digests, one per bucket of groups, which the peer sends once it notices the
		// mismatch.
		return
	}
	if d.differs == nil {
		d.differs = new([message.DigestBuckets]difference)
	}
	queues := 2 * p.link.Lag
	// Extend the wait by this process's own queueing delay. Don't if the process is stalled, because waiting would not
	// help.
	if !t.Self().Stalled {
		queues += 2 * t.lag
	}
	for i := range d.differs {
		switch was, by := &d.differs[i], d.buckets[i]^b.Buckets[i]; {
		case by == 0 || was.by == 0:
			*was = difference{by, t.now, t.now}
		case t.now-was.since >= bucketAfter*t.o.ElectionTimeout+queues:
			*was = difference{by, t.now, t.now}
			t.requestRecheck(p, t.groups[i])
		case by != was.by:
			was.by, was.bySince = by, t.now
		case t.now-was.bySince >= singleAfter*t.o.HeartbeatInterval+queues:
			was.bySince = t.now
			if at := slices.IndexFunc(t.groups[i], func(l *Links) bool {
				watch := l.watch(p.id)
				return watch != nil && l.supportHash(watch.Term) == by
			}); at >= 0 {
				t.requestRecheck(p, t.groups[i][at:at+1])
			}
		}
	}
}

// requestRecheck wakes those of the given groups that rely on Host heartbeats from p. Each then exchanges a heartbeat
// of its own with its member on p, to confirm that the member is still there.
func (t *Table) requestRecheck(p *peer, groups []*Links) {
	for _, l := range groups {
		if watch := l.watch(p.id); watch != nil && watch.Term != 0 {
			l.recheck.Store(true)
			t.wake(l)
		}
	}
}

// These hashes are part of the wire format, see docs/internals/FORMAT.md.

func (l *Links) bucket() int { return int(l.hash % message.DigestBuckets) }

func (l *Links) supportHash(term raft.Term) uint32 {
	return max(uint32(mix(l.hash+uint64(term))), 1)
}

// TieBreak orders the members of a group that are equally fit to lead. Each group has an order of
// its own.
func TieBreak(group raft.GroupID, id raft.PeerID) uint64 {
	return mix(hashOf(string(group)) ^ hashOf(string(id)))
}

// hashOf is FNV-1a, mixed: ids often differ in their last byte only.
func hashOf(id string) uint64 {
	h := uint64(0xcbf29ce484222325)
	for i := range len(id) {
		h = (h ^ uint64(id[i])) * 0x100000001b3
	}
	return mix(h)
}

// mix is the finalizer of SplitMix64.
func mix(h uint64) uint64 {
	h = (h ^ h>>30) * 0xbf58476d1ce4e5b9
	h = (h ^ h>>27) * 0x94d049bb133111eb
	return h ^ h>>31
}
