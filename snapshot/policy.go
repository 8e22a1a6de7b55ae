package snapshot

import "time"

// Policy says when a member takes a snapshot by itself, and how much it keeps. A snapshot is due as soon as any of the
// thresholds Bytes, Entries and Every is reached. Each threshold is varied at random by up to a quarter, so that the
// members don't take their snapshots at the same time.
//
// To choose the moments yourself, with Node.Snapshot of package node, set Bytes to -1. A member then still takes a snapshot
// when it needs one: to free space on a full disk or in a Host's shared log, to let deleted data expire with
// Options.ArchiveAge, and to serve a backup, a restore or another member. Installing the leader's snapshot is not affected.
type Policy struct {
	// Bytes makes a snapshot due when the entries applied since the last snapshot reach this size. The default is the
	// size of the last snapshot, but at least 64 MiB, so that snapshots write about as much as the log does, however
	// large the state is. With an fsm.Durable state machine the default is always 64 MiB. The groups of a Host that
	// keep their Maps on disk share those 64 MiB. A negative value disables this threshold.
	Bytes int64
	// Entries makes a snapshot due when this many entries have been applied since the last snapshot. Zero disables this
	// threshold.
	Entries int
	// Every makes a snapshot due this long after the last snapshot, if anything has been applied since. A recent
	// snapshot lets a quiet group be read and exported without a quorum. The default is 10 minutes, or 4 seconds for
	// each MiB of the last snapshot if that is longer. If Bytes is negative, there is no default.
	Every time.Duration

	// Keep is how many snapshots are kept. The default is 2. The log since the oldest one is kept too, so that the
	// member can recover if a newer one is damaged. This extra log is limited to four times the larger of TrailingBytes
	// and the newest snapshot's size.
	Keep int
	// TrailingEntries is how many entries stay in the log although a snapshot covers them, so that a follower that is
	// slightly behind needs no snapshot. The default is 10,000. A negative value keeps no such entries.
	//
	// While this field is 0, a member whose state is on disk, as with an fsm.Durable, also keeps the older entries that another
	// member lacks, up to TrailingBytes. Such groups of a Host get equal shares of that size. If TrailingBytes is negative,
	// no older entries are kept.
	//
	// With package typed, an empty member begins with the leader's snapshot even if the log has all entries. It gets those
	// entries instead if this field or TrailingBytes allows more than its default.
	TrailingEntries int
	// TrailingBytes roughly bounds the size of the entries that stay in the log although a snapshot covers them (see
	// TrailingEntries). The default is 64 MiB. A negative value removes the bound.
	TrailingBytes int64
	// CatchUpBytes bounds the log that a leader keeps for followers that install a snapshot, so that they can continue
	// from the log afterwards. If the log exceeds the bound during an installation, the follower must install the next
	// snapshot too, and the leader logs a warning. In that case, raise CatchUpBytes or BytesPerSecond. The default is 1
	// GiB, or the size of the snapshot if that is larger. A negative value removes the bound.
	//
	// In a Host, CatchUpBytes also bounds the entries that can't be compacted because the state machine does not apply
	// them or does not save its snapshot. Beyond the bound, the member acts as if its disk were full.
	CatchUpBytes int64
	// BytesPerSecond limits how fast snapshots are sent and received. A positive value is a fixed limit, and a negative
	// value means no limit.
	//
	// The default adapts to write latency. It rises while latency is normal, and falls as low as 16 MiB when latency
	// triples. It is unlimited while there are no writes.
	BytesPerSecond int64
}

// maxThreshold caps the thresholds of a Policy, so that they can't overflow when up to 25% of random jitter is added.
// It is too large to be reached in practice.
const maxThreshold = 1 << 62

// WithDefaults returns p with the defaults in place of zeros. Bytes stays 0, because its default depends on the last
// snapshot. A zero BytesPerSecond becomes a fixed 16 MiB, the minimum of the adaptive default.
func (p Policy) WithDefaults() Policy {
	if p.Keep == 0 {
		p.Keep = 2
	}
	if p.TrailingEntries == 0 {
		p.TrailingEntries = 10_000
	}
	if p.TrailingBytes == 0 {
		p.TrailingBytes = 64 << 20
	}
	if p.BytesPerSecond == 0 {
		p.BytesPerSecond = 16 << 20
	}
	p.BytesPerSecond = max(p.BytesPerSecond, 0)
	p.TrailingEntries, p.TrailingBytes = max(p.TrailingEntries, 0), max(p.TrailingBytes, 0)
	if p.CatchUpBytes == 0 {
		p.CatchUpBytes = 1 << 30
	}
	p.CatchUpBytes = max(p.CatchUpBytes, 0)
	p.Entries = int(min(int64(p.Entries), maxThreshold))
	p.Bytes, p.Every = min(p.Bytes, maxThreshold), min(p.Every, maxThreshold)
	return p
}
