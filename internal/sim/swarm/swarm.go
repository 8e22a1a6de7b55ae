package swarm

import (
	"time"

	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/internal/sim/checkers"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/replicator"
)

// Group is the Raft group ID in simulations of a single group.
const Group = raft.GroupID("g")

// Class is a kind of fault.
type Class uint8

// These are the kinds of fault. A large batch of runs fails if any kind was never injected, because that kind would be
// untested.
const (
	Drop      Class = iota // a message is lost
	Duplicate              // a message arrives twice
	// Delay holds a message back for up to a few seconds.
	Delay
	Reorder   // a message overtakes an earlier one of its link
	OneWay    // a link is cut in one direction
	Partition // two sides can't reach each other
	// Bridge partitions the network into two sides, except for one member that can reach both.
	Bridge
	Isolate      // the leader is cut off: in both directions, or in one
	Crash        // a member loses power; what was not synced is lost, torn or kept
	Kill         // a member's process dies; what it wrote stays, synced or not
	CrashInWrite // power loss during a write
	CrashInBoot  // power loss while the store is being opened
	CrashAll     // every member loses power at once
	Storm        // one member crashes again and again
	Pause        // a member is paused, and then finds that its clock has moved on
	SlowWrite    // a write takes up to a second
	Stall        // a write takes 1 to 20 election timeouts
	WriteError   // a write fails and stops the member, or a read of old entries fails
	SlowApply    // the state machine takes long
	// The faults from Corrupt to BadBackup occur only in runs with snapshots. Lag also occurs in runs with witnesses.
	Corrupt       // a byte of a chunk of a snapshot, or of the request for it, changes on its way
	WrongReply    // a snapshot request gets the reply to another request
	SnapshotError // a file operation fails while a snapshot is taken or installed
	Damage        // a bit of a snapshot on disk flips while the member is down
	Lag           // a member is cut off long enough to need a snapshot
	Snap          // a member takes a snapshot that is not due
	// Compact makes a member compact its log at a random moment.
	Compact
	CrashInSnapshot // power loss while a snapshot is taken, installed, published or removed
	Restore         // an older backup is restored into the group
	BadBackup       // the backup is damaged, and nobody has verified it
	Break           // a connection ends although both processes live
	// Noticed makes a process's death visible to its peers, by closing its connections.
	Noticed
	// Lane blocks one kind of traffic on a link: entries, control messages or snapshot transfers.
	Lane
	Hang // a state machine does not return until the member restarts
	// LoseDisk wipes a member's disk, or rolls it back. It is injected only if the other members form a quorum.
	LoseDisk
	// Suspend and SetClock are injected only in runs with leader leases.
	Suspend  // a machine is suspended: its monotonic clock stands still, and the wall clock does not
	SetClock // a wall clock is set forward or back
	// Tune changes the timeouts and the snapshot policy of running members.
	Tune
	Away // a voter is cut off until the faults end, and misses membership changes
	// Faults with the prefix Dead last until the simulator repairs the cluster. They leave a majority of the voters
	// healthy.
	DeadLink // a link delivers nothing in one direction
	DeadLane // a link drops only entries, or only control messages, in one direction
	// DeadDisk makes every write to a member's log hang.
	DeadDisk
	DeadMachine // a state machine does not return
	DeadMember  // a member is switched off
	// Forged injects messages from a simulated attacker. Unlike other faults, it stays active until the run ends.
	Forged  // a false message
	Classes // the number of classes
)

// String returns the name of the fault class, in the form that the simulator's -only test flag accepts.
func (c Class) String() string {
	return [...]string{"drop", "duplicate", "delay", "reorder", "one-way", "partition", "bridge",
		"isolate",
		"crash", "kill", "crash-in-write", "crash-in-boot", "crash-all", "storm", "pause", "slow-write",
		"stall",
		"write-error", "slow-apply", "corrupt", "wrong-reply", "snapshot-error", "damage", "lag",
		"snap", "compact", "crash-in-snapshot", "restore", "bad-backup",
		"break", "noticed", "lane", "hang", "lose-disk", "suspend", "set-clock", "tune", "away",
		"dead-link", "dead-lane", "dead-disk", "dead-machine", "dead-member", "forged"}[c]
}

// Lasting reports whether faults of class c persist instead of expiring by themselves.
func (c Class) Lasting() bool { return c >= DeadLink }

// Swarm holds the parameters of one simulation run, which are derived from its random seed. Varying them between runs
// (swarm testing) finds bugs that constant fault rates miss.
type Swarm struct {
	Members int // number of initial voters
	Clients int
	Keys    int
	// Length is the duration of a run's first phase, in which random faults are injected.
	Length    time.Duration
	Election  time.Duration
	Heartbeat time.Duration

	On [Classes]bool // which faults may happen
	// Rate is, for each class of fault, the probability that it hits a single message or disk operation.
	Rate [Classes]float64
	// Gap is the mean time between two faults of a class, for faults that a timer triggers, such as partitions and
	// crashes.
	Gap [Classes]time.Duration
	// Span is the longest time that a fault of each class lasts, such as a partition or a message's delay.
	Span [Classes]time.Duration

	// LinkBytesPerSecond is the speed of a link in each direction, or 0 for no limit. A message is dropped if more than
	// LinkQueueBytes are already queued on its link.
	LinkBytesPerSecond int
	LinkQueueBytes     int

	LinkDelay time.Duration // mean delay of a message
	// SendDelay is the longest time from when a member produces a message until the message enters the network.
	SendDelay   time.Duration
	WriteTime   time.Duration // mean duration of a log write
	ApplyTime   time.Duration // mean duration of applying a batch
	FetchTime   time.Duration // mean duration of a log read
	RestartTime time.Duration // longest time until a crashed member restarts
	// Linger is the probability that a member's event loop runs late, so that it handles several inputs at once.
	Linger float64
	// CutInFlight makes a partition also drop the messages that were already in flight when it began.
	CutInFlight bool
	// Prepare is the probability that the log store preallocates its next segment file after a write.
	Prepare float64

	SegmentBytes int
	ThinkTime    time.Duration // mean time between a client's operations
	Patience     time.Duration // how long a client waits for an outcome
	ReadShare    float64
	// Burst is the maximum number of commands in one proposal.
	Burst        int
	ValueBytes   int
	FollowLeader float64
	Visitors     int // clients that use sessions
	// Watcher makes the first client send only reads, with a short timeout, to members that believe they are the
	// leader.
	Watcher    bool
	SameJitter bool // two members draw the same random election timeouts

	Snapshots bool // members take snapshots in this run
	// SnapshotEvery is the mean number of entries between two snapshots. It may be 0.
	SnapshotEvery int
	KeepSnapshots int // how many snapshots a member keeps
	// SnapshotTime is the mean duration of one I/O operation while a snapshot is taken or installed.
	SnapshotTime time.Duration
	// SnapshotClockRate is how many times faster the snapshot store's clock runs than the member's, so that unused
	// snapshots expire within a run.
	SnapshotClockRate float64
	SnapshotPadding   int  // extra bytes in each snapshot
	Databases         uint // bit mask of the machines that persist their own state
	// AuditRate is the probability of an extra check that the data on disk would survive a power loss.
	AuditRate float64

	// Batchers is a bit mask of the machines whose state machine implements fsm.BatchApplier.
	Batchers uint
	Results  checkers.Results

	Membership Membership
	// Degraded adds a phase to the simulation in which a minority stays broken, and the majority must still serve
	// clients.
	Degraded  bool
	Hostile   Hostile
	Leases    Leases
	Witnesses Witnesses

	Limits core.Options

	// Portable makes members store their data in the format of another Raft library, so that a group can migrate back
	// to that library. Only scripted tests set it.
	Portable bool
}

// Draw derives the random parameters of a simulation run from seed.
func Draw(seed uint64) Swarm {
	r := NewStream(seed, 1)
	w := Swarm{Members: [...]int{1, 2, 3, 3, 3, 3, 3, 3, 4, 5, 5, 5, 5, 5, 7, 7}[r.Pick(16)]}
	w.Clients = r.Number(1, 6)
	w.Keys = r.Number(1, 6)
	w.Length = r.Between(4*time.Second, 9*time.Second)
	w.Election = r.Between(80*time.Millisecond, 400*time.Millisecond)
	w.Heartbeat = w.Election / time.Duration(3+r.Pick(8))
	w.drawFaults(r)
	w.drawPace(r)
	w.drawLinks(NewStream(seed, 4))
	w.drawLimits(r)
	w.drawSnapshots(NewStream(seed, 2))
	w.drawRestores(NewStream(seed, 3))
	w.drawMembership(NewStream(seed, 5))
	w.drawLostDisks(NewStream(seed, 6))
	w.drawDegraded(NewStream(seed, 8))
	w.drawHostile(NewStream(seed, 7))
	w.drawVisitors(NewStream(seed, 12))
	w.drawLeases(NewStream(seed, 9))
	w.drawDatabases(NewStream(seed, 10))
	w.drawMachines(NewStream(seed, 14))
	w.drawTuning(NewStream(seed, 15))
	return w
}

func (w *Swarm) drawDatabases(r *Stream) {
	on, everywhere, some := r.Chance(0.4), r.Chance(0.5), uint(r.Pick(1<<(maxMachines+1)))
	switch {
	case !on:
	case everywhere:
		w.Databases = 1<<(maxMachines+1) - 1
	default:
		w.Databases = some
	}
}

// firstSnapshotFault is the first of the fault classes that require snapshots.
const firstSnapshotFault = Corrupt

func (w *Swarm) drawFaults(r *Stream) {
	quiet := r.Chance(0.04)
	for c := range firstSnapshotFault {
		on := r.Chance(0.4)
		w.On[c] = on && !quiet
		w.Rate[c] = r.rate(0.001, 0.2)
		w.Gap[c] = r.Between(2*w.Election, 20*w.Election)
		w.Span[c] = r.Between(w.Election/2, 12*w.Election)
	}
	w.Rate[Duplicate] = r.rate(0.002, 0.5)
	w.On[Isolate] = r.Chance(0.6) && !quiet
	w.Span[Delay] = r.Between(w.Election/2, 3*time.Second)
	w.Span[SlowWrite] = r.Between(time.Millisecond, time.Second)
	w.Span[SlowApply] = r.Between(time.Millisecond, time.Second)
	w.Rate[Stall] /= 8
	w.Rate[WriteError] /= 16
	w.Rate[CrashInBoot] *= 3
	w.Gap[CrashAll] *= 3
	w.Gap[Storm] *= 2
}

func (w *Swarm) drawPace(r *Stream) {
	w.LinkDelay = r.Between(50*time.Microsecond, w.Election/8)
	w.SendDelay = r.Between(time.Microsecond, w.Heartbeat/4)
	w.WriteTime = r.Between(50*time.Microsecond, w.Election/6)
	w.ApplyTime = r.Between(5*time.Microsecond, 5*time.Millisecond)
	w.FetchTime = r.Between(50*time.Microsecond, 20*time.Millisecond)
	w.RestartTime = r.Between(5*time.Millisecond, 8*w.Election)
	w.Linger = []float64{0, 0, 0.1, 0.6}[r.Pick(4)]
	w.CutInFlight = r.Chance(0.5)
	w.Prepare = []float64{0, 0.1, 0.6, 1}[r.Pick(4)]
	w.ThinkTime = r.Between(3*time.Millisecond, 150*time.Millisecond)
	w.Patience = r.Between(w.Election, 12*w.Election)
	w.ReadShare = r.rate(0.1, 0.8)
	w.Burst = r.Number(1, 12)
	w.ValueBytes = r.Number(1, 600)
	w.FollowLeader = r.Unit()
	w.Watcher = r.Chance(0.6)
	w.SameJitter = r.Chance(0.2)
}

// drawLimits picks random size limits. Each is small in a third of the runs, so that full queues and send windows get
// tested.
func (w *Swarm) drawLimits(r *Stream) {
	limit := func(tight, loose int) int {
		n, narrow := r.Number(1, tight), r.Chance(0.33)
		if narrow {
			return n
		}
		return loose
	}
	w.SegmentBytes = r.Number(4096, 64<<10)
	w.Limits = core.Options{
		Cluster:           "sim",
		Group:             Group,
		ElectionTimeout:   w.Election,
		HeartbeatInterval: w.Heartbeat,
		SuspicionTimeout:  3 * w.Heartbeat,
		Replication: replicator.Limits{
			WindowMessages: limit(8, 64),
			WindowBytes:    limit(4096, 1<<20),
			BatchBytes:     limit(2048, 64<<10),
		},
		MaxCommandBytes: max(w.ValueBytes+checkers.CommandHead-limit(40, 0), checkers.CommandHead),
		MaxPendingBytes: int64(max(limit(8<<10, 1<<20), 4*(w.ValueBytes+100))),
		MaxApplyBytes:   limit(2048, 1<<20),
		MaxPendingReads: limit(4, 1000),
		CacheBytes:      limit(2048, 1<<20),
	}
	// On a slow link, limit the batch size so that sending one batch takes at most eight heartbeat intervals.
	if w.LinkBytesPerSecond > 0 {
		batch := &w.Limits.Replication.BatchBytes
		*batch = min(*batch, 8*int(float64(w.LinkBytesPerSecond)*w.Heartbeat.Seconds()))
	}
}

// drawSnapshots randomly chooses the snapshot parameters. r must be a separate random stream, so that changes to this
// function don't affect the other parameters.
func (w *Swarm) drawSnapshots(r *Stream) {
	quiet := w.On == [Classes]bool{}
	w.Snapshots = r.Chance(0.75)
	for c := firstSnapshotFault; c <= CrashInSnapshot; c++ {
		on := r.Chance(0.6)
		w.On[c] = on && !quiet && w.Snapshots
		w.Rate[c] = r.rate(0.002, 0.1)
		w.Gap[c] = r.Between(2*w.Election, 20*w.Election)
		w.Span[c] = w.Election
	}
	w.Rate[Corrupt], w.Rate[WrongReply] = r.rate(0.02, 0.3), r.rate(0.02, 0.3)
	w.Rate[Damage] = r.rate(0.02, 0.5)
	w.Gap[Lag] = r.Between(2*w.Election, 12*w.Election)
	w.Span[Lag] = r.Between(6*w.Election, 30*w.Election)
	w.SnapshotEvery = r.Number(4, 120)
	if never := r.Chance(0.1); never || !w.Snapshots {
		w.SnapshotEvery = 0
	}
	w.KeepSnapshots = 1 + r.Pick(3)
	w.SnapshotTime = r.Between(20*time.Microsecond, w.Election/4)
	w.SnapshotClockRate = r.rate(1, 2000)
	if large := r.Chance(0.1); large && w.SnapshotEvery >= 30 {
		w.SnapshotPadding = 5 << 19
	}
	w.AuditRate = 0.05
	trailing, tiny := r.Pick(51), r.Chance(0.7)
	if none := r.Chance(0.6); none {
		trailing = 0
	}
	w.Limits.TrailingEntries = trailing
	if few := r.Chance(0.5); few {
		w.Limits.TrailingBytes = int64(r.Number(1, 16<<10))
	}
	if w.Snapshots && tiny {
		w.SegmentBytes = r.Number(2048, 8192)
	}
}

// drawRestores randomly chooses whether and how often backups are restored during the run. If they are, it raises
// MaxCommandBytes to fit a chunk of a backup.
func (w *Swarm) drawRestores(r *Stream) {
	quiet := w.On == [Classes]bool{}
	on, bad, room := r.Chance(0.67), r.Chance(0.5), r.Number(80, 400)
	w.On[Restore] = on && w.Snapshots && !quiet && w.SnapshotPadding == 0
	w.On[BadBackup] = w.On[Restore] && bad
	w.Gap[Restore] = r.Between(3*w.Election, 20*w.Election)
	w.Span[Restore] = r.Between(w.Election, 8*w.Election)
	w.Rate[BadBackup] = r.rate(0.1, 0.6)
	if w.On[Restore] {
		w.Limits.MaxCommandBytes = max(w.Limits.MaxCommandBytes, room)
	}
}

// drawVisitors randomly chooses how many clients use sessions. If any do, it raises MaxCommandBytes to fit a command
// with its session header.
func (w *Swarm) drawVisitors(r *Stream) {
	if some, n := r.Chance(0.5), r.Number(1, 4); some {
		w.Visitors = n
		w.Limits.MaxCommandBytes = max(w.Limits.MaxCommandBytes, message.SessionHead+checkers.CommandHead)
	}
}

// drawLinks makes the network slow in about one run of eight, and adds enough client load to saturate it. It also picks
// the links' queue size: small queues drop messages, and large ones delay them until they seem lost.
func (w *Swarm) drawLinks(r *Stream) {
	slow, faster, queue := r.Chance(0.12), r.Unit(), r.Unit()
	if !slow {
		return
	}
	inHeartbeat := Spread(faster, 4*heartbeatBytes, 24*heartbeatBytes)
	w.LinkBytesPerSecond = int(inHeartbeat / w.Heartbeat.Seconds())
	w.LinkQueueBytes = int(Spread(queue, inHeartbeat, 16*inHeartbeat))
	w.ThinkTime = min(w.ThinkTime, 20*time.Millisecond)
	w.Clients, w.Burst, w.ValueBytes = max(w.Clients, 3), max(w.Burst, 4), max(w.ValueBytes, 300)
}

// heartbeatBytes is the simulated overhead of every message, and so the whole size of a heartbeat.
const heartbeatBytes = 150

// MakeRoom raises the size limits so that a command with a payload of the given size is accepted, even with a session
// header.
func (w *Swarm) MakeRoom(bytes int) {
	w.ValueBytes = max(w.ValueBytes, bytes)
	w.Limits.MaxCommandBytes = max(w.Limits.MaxCommandBytes,
		message.SessionHead+checkers.CommandHead+bytes)
	w.Limits.MaxPendingBytes = max(w.Limits.MaxPendingBytes, 4*int64(w.ValueBytes+100))
}

// EntryBytes returns the maximum size of a message that carries one command.
func (w *Swarm) EntryBytes() int {
	return max(w.ValueBytes, w.Limits.MaxCommandBytes) + heartbeatBytes
}

// OnLink returns how long a link of limited speed takes to send n bytes.
func (w *Swarm) OnLink(n int) time.Duration {
	if w.LinkBytesPerSecond == 0 {
		return 0
	}
	return time.Duration(float64(n) / float64(w.LinkBytesPerSecond) * float64(time.Second))
}

// Calm shortens the simulated latencies, for the fault-free end of a run.
func (w *Swarm) Calm() {
	for _, d := range []*time.Duration{&w.LinkDelay, &w.WriteTime, &w.FetchTime, &w.SnapshotTime} {
		*d = min(*d, w.Election/40)
	}
	w.ApplyTime = min(w.ApplyTime, time.Millisecond)
}
