package liveness

import (
	"slices"
	"time"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// This file checks whether two Hosts agree on which groups rely on their heartbeats, which is called liveness
// support. Each side hashes the group and term of every support, and sends the XOR of the hashes as a digest. If the
// digests differ, the Hosts also send one digest for each of 256 buckets of groups, to narrow down the group.

// The two Hosts record a group's agreement to rely on their heartbeats (its support) at different times, so digests
// often differ for a moment. If a bucket differs by exactly one group's hash for singleAfter, that group rechecks its
// support. If a bucket differs in any way for bucketAfter, all its groups recheck. A recheck costs a healthy group one
// round of heartbeats.
const (
	singleAfter = 2 // in heartbeat intervals
	// bucketAfter is in election timeouts. It is long enough for the recheck of a single group to finish first.
	bucketAfter = 3
)

// digest summarizes which groups rely on the Host heartbeats between this Host and one peer.
type digest struct {
	sum     uint32
	buckets [message.DigestBuckets]uint32
	differs *[message.DigestBuckets]difference // nil while the peer's digest is equal
}

// difference records how a bucket's digest differs from the peer's. It is zero if they are equal.
type difference struct {
	by uint32
	// since is when the bucket began to differ, or when all its groups were last rechecked.
	since time.Duration
	// bySince is when the field by last changed, or when a recheck was last due.
	bySince time.Duration
}

// toggle adds a group and its term to the digest. If the digest already contains that pair, toggle removes it.
func (d *digest) toggle(l *Links, term raft.Term) {
	d.sum ^= l.supportHash(term)
	d.buckets[l.bucket()] ^= l.supportHash(term)
}

// compare checks a peer's digest. If it keeps differing, compare asks the affected groups to confirm that they still
// rely on Host heartbeats.
func (t *Table) compare(p *peer, b *message.HostHeartbeat) {
	d := &p.digest
	if b.Digest == d.sum || !p.link.Up {
		d.differs = nil
		return
	}
	if b.Buckets == nil {
		return // the peer will send its bucket digests once it notices that the digests differ
	}
	if d.differs == nil {
		d.differs = new([message.DigestBuckets]difference)
	}
	queues := 2 * p.link.Lag
	// Allow for this process's own lag too, unless it is stalled: waiting longer would not help then.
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

// requestRecheck wakes each of the given groups that relies on p's Host heartbeats, so that the group confirms that
// with its member on p.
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
