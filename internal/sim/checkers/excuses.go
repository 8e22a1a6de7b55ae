package checkers

// Excuse identifies a known limit of the library, because of which the simulator or a randomized history test relaxes a
// check, or avoids injecting a fault. Each excuse must be described in docs/ASSUMPTIONS.md, so that users learn of it.
// TestExcusesAreDocumented enforces that.
type Excuse uint8

// Each constant is a known limit for which tests relax a check or avoid a fault. Numbers such as I33 identify the
// affected invariants in docs/internals/INVARIANTS.md.
const (
	// LostMajority allows a forced recovery to lose committed entries; see reset.go. Otherwise the simulator does not
	// destroy the data of a majority (invariants I20, I25).
	LostMajority Excuse = iota
	// EarlyLoss keeps tests from destroying a voter until all initial voters have joined the new group.
	EarlyLoss
	// SecondFounding keeps the simulator from leaving a majority of the initial voters without data at once, because
	// they would bootstrap a second group.
	SecondFounding
	// SecondLife makes the simulator erase the data of removed members after a downgrade. The group may get a new
	// unique ID, which their data would not match.
	SecondLife
	// UnnoticedRollback covers a member that was restarted from an old copy of its data. The simulator lets it talk
	// only to a leader that can detect the missing entries.
	UnnoticedRollback
	// DamagedState makes availability checks count a member with a damaged snapshot as unhealthy. The simulator damages
	// only a minority (invariant I38).
	DamagedState
	// NobodyMayLead excuses a group from making progress if none of its healthy voters is allowed to become leader
	// (invariants I33, I38, I92).
	NobodyMayLead
	// WitnessAtLimit allows a group to reject commands once the log that a witness keeps for a lagging voter has
	// reached its size limit (invariant I38).
	WitnessAtLimit
	// UnfinishedChange excuses a group from making progress during a membership change, unless the healthy members are
	// a quorum of both the old and the new voters (invariants I33, I38).
	UnfinishedChange
	// StrictMembers covers groups with the option StrictMembership. They must make progress only if every configuration
	// that a member still uses has a healthy quorum. The simulator also keeps their removed machines running
	// (invariants I33, I38).
	StrictMembers
	// StateWithheld ends a simulation early if the quorum depends on a voter that needs a snapshot, and the leader
	// can't take one because it is restoring a backup (invariants I33, I38, I92).
	StateWithheld
	// BelievedStranger keeps the simulated attacker from sending forged messages to a member that currently trusts
	// non-members, such as a member without data (invariant I39).
	BelievedStranger
	// HostileLearner allows extra elections, and more writes that need a retry, while a learner is malicious
	// (invariants I34, I38, I39).
	HostileLearner
	// HiddenClockJump limits each machine to one clock fault at a time, because two faults could cancel out and go
	// undetected (invariants I24, I43).
	HiddenClockJump
	// SlowHandover allows leadership to move late to the voter with the highest priority. The delay does not count
	// toward the time to recover from faults (invariants I33, I94).
	SlowHandover
	// ForeignPace allows a group that speaks sofa-jraft's protocol to recover from faults more slowly than usual. The
	// hard time limit still applies (invariant I33).
	ForeignPace
	// LostResult allows a retried command to be reported as applied without its result, if the result could not be
	// stored (invariant I42).
	LostResult
	// LateVerdict allows a group's reported health to be wrong for a while after a fault begins or ends (invariant
	// I50).
	LateVerdict
	// LateBeat covers a heartbeat that arrives after its sending process has exited. For two election timeouts, further
	// heartbeats from that machine need not prevent an election (invariant I34).
	LateBeat
	// NoSleep allows an idle group to keep sending messages if one of its peers does not support quiescence (invariant
	// I93).
	NoSleep
	// EarlyCopy covers a member that moves to a new address with a copy of its data. Tests restart the original only
	// after all voters know of the move (invariant I74).
	EarlyCopy
	// OldMajority allows members that a forced recovery has excluded to keep serving if they run an earlier release
	// (invariant I75). It also allows cut-off processes to keep serving a deleted or replaced group, so that one group
	// name has two histories.
	OldMajority
	// OlderRecovery records that forced recovery is tested only with the current release, both for the recovery itself
	// and for all later leaders (invariant I75).
	OlderRecovery
	// UnseenReplica allows a drain, which moves all replicas off a process, to miss a group if that process has lost
	// its disk.
	UnseenReplica
	// ManySilent lets a test retire dead machines as an operator would. The cluster does not repair itself if so many
	// are unreachable that the cause may be a partition, and deleting or replacing a group may wait for them.
	ManySilent
	// StaleAfterDeletion allows a process that has missed a group's deletion to serve stale reads of that group for a
	// while.
	StaleAfterDeletion
	// OtherSide lets a test delete a replica that a forced recovery has excluded, as an operator would. The cluster
	// does not delete such a replica by itself.
	OtherSide
	// UpgradeUnderWay lets a test finish a rolling upgrade before it retries a restore, because a group rejects a
	// backup from a newer version.
	UpgradeUnderWay
	Excuses // the number of excuses
)

// String returns the title under which docs/ASSUMPTIONS.md describes this known limit.
func (e Excuse) String() string {
	return [Excuses]string{
		LostMajority:       "A majority loses its data",
		EarlyLoss:          "A voter fails while the group is new",
		SecondFounding:     "Empty members found a second group",
		SecondLife:         "A removed member misses a downgrade",
		UnnoticedRollback:  "A rollback goes unnoticed",
		DamagedState:       "A snapshot is damaged",
		NobodyMayLead:      "No running voter may lead",
		WitnessAtLimit:     "A witness is at its limit",
		UnfinishedChange:   "A change of the voters is unfinished",
		StrictMembers:      "A strict member has missed a change",
		StateWithheld:      "A restore withholds the state",
		BelievedStranger:   "A non-member is believed",
		HostileLearner:     "A learner is hostile",
		HiddenClockJump:    "Two jumps of the clocks cancel out",
		SlowHandover:       "The highest priority does not lead yet",
		ForeignPace:        "The group speaks the protocol of sofa-jraft",
		LostResult:         "The result of a repeated command is lost",
		LateVerdict:        "The verdict on health is late",
		LateBeat:           "A beat of an ended process arrives late",
		NoSleep:            "A peer exchanges no beats",
		EarlyCopy:          "A copy runs before a move is known",
		OldMajority:        "A majority that was given up runs again",
		OlderRecovery:      "An earlier release has made the recovery",
		UnseenReplica:      "A drained Host has lost its disk",
		ManySilent:         "Processes of a cluster are silent",
		StaleAfterDeletion: "A process misses a deletion",
		OtherSide:          "A recovery leaves a replica out",
		UpgradeUnderWay:    "A restore meets an unfinished upgrade",
	}[e]
}

// Excuse records that this test run has relied on the known limit e, if the condition is true. It returns the condition
// unchanged, so that it can be used inside a check.
func (h *History) Excuse(e Excuse, applies bool) bool {
	h.Excused[e] = h.Excused[e] || applies
	return applies
}
