package liveness

import (
	"slices"
	"time"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// Groups can replace their Raft heartbeats with one shared heartbeat between two Hosts. This file checks that both
// Hosts agree on which groups do so. They compare a digest: the XOR of the hashes of each group's name and term. On a
// mismatch, they compare digests of 256 buckets to find the groups.

// These constants limit how long two Hosts may disagree on which groups use their shared heartbeat. After that, the
// affected groups fall back to a round of Raft heartbeats. Brief disagreement is normal, because the Hosts record a
// change at different times.
const (
	// singleAfter is how many heartbeat intervals two Hosts' checksums may differ by exactly one group before that
	// group must recheck its peer with a Raft heartbeat.
	singleAfter = 2
	// bucketAfter is how many election timeouts two Hosts' checksums of a bucket of groups may differ before all those
	// groups must exchange Raft heartbeats. It exceeds singleAfter, so that the cheaper check of one group comes first.
	bucketAfter = 3
)

// digest is a checksum of the groups that use the shared heartbeat between two Hosts. The Hosts compare digests to
// verify that they list the same groups.
type digest struct {
	sum     uint32
	buckets [message.DigestBuckets]uint32
	// differs tracks, for each bucket of groups, any mismatch between the local checksum and the peer's. It is nil
	// while all match.
	differs *[message.DigestBuckets]difference
}

// difference tracks a mismatch between two Hosts' checksums of one bucket of groups. Its first field is their XOR.
type difference struct {
	by uint32
	// since is when the checksum mismatch began, or last triggered a recheck of all groups in the bucket.
	since time.Duration
	// bySince is when the XOR of the two checksums last changed, or last triggered a recheck.
	bySince time.Duration
}

// toggle adds a group and its term to the digest. If the digest already contains that pair, toggle removes it.
func (d *digest) toggle(l *Links, term raft.Term) {
	d.sum ^= l.supportHash(term)
	d.buckets[l.bucket()] ^= l.supportHash(term)
}

// compare checks, by the checksum in b, that this Host and p agree on which groups use their shared heartbeat. If a
// mismatch persists, the affected groups must exchange Raft heartbeats.
func (t *Table) compare(p *peer, b *message.HostHeartbeat) {
	d := &p.digest
	if b.Digest == d.sum || !p.link.Up {
		d.differs = nil
		return
	}
	if b.Buckets == nil {
		// Wait for the peer's per-bucket checksums, which show which groups differ. The peer sends them once it notices
		// the mismatch.
		return
	}
	if d.differs == nil {
		d.differs = new([message.DigestBuckets]difference)
	}
	queues := 2 * p.link.Lag
	// Extend the wait by this process's queueing delay, because a queued update may fix the checksum mismatch. That is
	// pointless if the process is stuck.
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

// requestRecheck makes groups confirm by a Raft heartbeat that their member on p still runs. It affects only groups
// that rely on per-process heartbeats with p.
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

// hashOf returns the FNV-1a hash of id, with an extra mixing step because IDs often differ only in their last byte.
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
