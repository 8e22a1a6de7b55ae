package message

import "time"

// DigestBuckets is the number of buckets into which a [HostHeartbeat] divides the groups. It is part of the wire
// format.
const DigestBuckets = 256

// HostHeartbeat is the single heartbeat between two Hosts, however many groups they share. See package liveness.
type HostHeartbeat struct {
	Run uint32 // chosen at random each time the sender starts; never 0
	// Seq numbers the heartbeats since the sending process started.
	Seq uint64
	// Hears confirms that the sender is getting the receiver's heartbeats, by echoing their Run field. It is 0 while
	// none arrive.
	Hears uint32
	// Addr is the sender's address. It is omitted once the receiver is known to have it.
	Addr string

	Interval time.Duration // the time between two heartbeats
	// Lag is how long work on the sender has recently waited for an event loop or for the disk.
	Lag time.Duration
	// Stalled means that the sender's event loops or disk are so slow that it should not lead any group.
	Stalled  bool
	DiskFull bool
	Wall     uint64 // the sender's wall clock, see [raft.EncodeTime]
	// Pings counts the pings that the sender has got from the receiver. Pings travel on the stream that carries log
	// entries, so a rising count shows that this stream works.
	Pings uint64
	// Joins increases when the sending process has started a member that does not know its group's peers. Such a member
	// can't contact its leader, so the increase prompts quiescent leaders on the receiver to probe it.
	Joins uint64

	// Digest lets two Hosts check that they agree on which groups rely on Host heartbeats instead of their own (see
	// [Support]). It is the XOR of one hash per such group. While the two digests differ, Buckets narrows the
	// difference down, with a digest for each bucket of groups. Otherwise Buckets is nil.
	Digest  uint32
	Buckets *[DigestBuckets]uint32
}

// Bulk implements [raft.Body].
func (*HostHeartbeat) Bulk() bool { return false }

// Support is carried in a group's heartbeats and their replies. A leader and a follower use it to agree that the
// heartbeats between their processes ([HostHeartbeat]) replace the group's own. It is zero if the sender does not run
// in a node.Host.
type Support struct {
	// Run is the random ID that the sender's process chose at startup, as in [HostHeartbeat].
	Run uint32
	// Sleep, in a heartbeat, means that the leader is idle and offers to stop its heartbeats. In a reply it means that
	// the follower is idle too, and agrees.
	Sleep bool
	// LeaderLive is set in a reply if the follower receives the process-level heartbeats ([HostHeartbeat]) of its
	// leader. The follower then considers the leader alive without per-group heartbeats.
	LeaderLive bool
}
