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

// Two Hosts each keep a list of the groups that rely on the heartbeats between them. These constants say how long the
// lists may differ before the affected groups must check on their peers, with one round of their own heartbeats. Brief
// differences are normal, because the Hosts record a change at different times.
const (
	// singleAfter applies when two Hosts' lists of their shared groups differ in one identifiable group. After this
	// many heartbeat intervals, that group must check on its peer with a heartbeat of its own.
	singleAfter = 2
	// bucketAfter applies when two Hosts' lists of their shared groups differ somewhere in a hash bucket. After this
	// many election timeouts, every group in the bucket must check on its peer. The delay lets the cheaper check of a
	// single group (singleAfter) finish first.
	bucketAfter = 3
)

// digest is a checksum over the groups that have replaced their own heartbeats by those between this Host and one peer
// Host. The two Hosts compare digests to verify that they list the same groups.
type digest struct {
	sum     uint32
	buckets [message.DigestBuckets]uint32
	// differs has one element per hash bucket of group names, and tracks any mismatch between this Host's checksum of
	// the bucket and the peer's. It is nil while all checksums match.
	differs *[message.DigestBuckets]difference
}

// difference tracks a mismatch between two Hosts' checksums over the groups in one hash bucket. The field "by" is the
// XOR of the two checksums.
type difference struct {
	by uint32
	// since is when the checksum mismatch began. It is reset whenever all groups in the hash bucket are told to check
	// on their peers.
	since time.Duration
	// bySince is when the field "by" last changed, or when the mismatch was last acted on.
	bySince time.Duration
}

// toggle adds a group and its term to the digest. If the digest already contains that pair, toggle removes it.
func (d *digest) toggle(l *Links, term raft.Term) {
	d.sum ^= l.supportHash(term)
	d.buckets[l.bucket()] ^= l.supportHash(term)
}

// compare checks that this Host and a peer list the same groups as relying on the heartbeats between them. It uses the
// checksum in the peer's heartbeat b. If a mismatch persists, the affected groups must check on their peers with
// heartbeats of their own.
func (t *Table) compare(p *peer, b *message.HostHeartbeat) {
	d := &p.digest
	if b.Digest == d.sum || !p.link.Up {
		d.differs = nil
		return
	}
	if b.Buckets == nil {
		// The overall checksums differ, but don't show which groups are affected. Wait for the per-bucket checksums,
		// which the peer sends once it notices the mismatch.
		return
	}
	if d.differs == nil {
		d.differs = new([message.DigestBuckets]difference)
	}
	queues := 2 * p.link.Lag
	// Tolerate a checksum mismatch for longer if this process is overloaded, because the update that resolves it may
	// still be queued. If the process is stalled, waiting would not help.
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

// requestRecheck makes the given groups verify, with a Raft heartbeat, that their member in process p is still running.
// It skips the groups that don't rely on p's process-level heartbeats.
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
