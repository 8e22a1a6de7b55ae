package checkers

// Excuse identifies a known limit of the library, because of which the simulator or a randomized history test relaxes a
// check, or avoids injecting a fault. Each excuse must be described in docs/internals/EXCUSES.md, or in the user's manual
// if it can lose data, gives a wrong answer or needs an operator. TestExcusesAreDocumented enforces that.
type Excuse uint8

// Each constant is a known limit for which tests relax a check or avoid a fault. Numbers such as I33 identify the
// affected invariants in docs/internals/INVARIANTS.md.
const (
	// LostMajority lets tests accept that a forced recovery loses committed entries; see reset.go. No other simulation
	// destroys a majority's data (invariants I20, I25).
	LostMajority Excuse = iota
	// EarlyLoss keeps tests from destroying a voter until all initial voters have joined the new group.
	EarlyLoss
	// SecondFounding keeps the simulator from leaving a majority of the initial voters without data at once, because
	// they would bootstrap a second group.
	SecondFounding
	// UnnoticedRollback restricts a simulated member that restarts from an old copy of its data: it may talk only to a
	// leader that can detect the lost entries, and the copy must not be that of a sole voter.
	UnnoticedRollback
	// DamagedState lets tests count a member with a damaged snapshot as down. The simulator damages only a minority of
	// the members (invariant I38).
	DamagedState
	// NobodyMayLead lets tests accept a stalled group if no healthy voter is allowed to lead (invariants I33, I38,
	// I92).
	NobodyMayLead
	// WitnessAtLimit allows a group to reject commands once the log that a witness keeps for a lagging voter has
	// reached its size limit (invariant I38).
	WitnessAtLimit
	// UnfinishedChange lets tests accept a stalled group during a membership change, if the old or the new voters lack
	// a healthy quorum (invariants I33, I38).
	UnfinishedChange
	// StrictMembers lets a group with the option StrictMembership stall if any member's configuration lacks a healthy
	// quorum. The simulator also keeps such a group's removed machines running (invariants I33, I38).
	StrictMembers
	// StateWithheld ends a simulation early if restoring a backup blocks a snapshot that the group needs to regain its
	// quorum (invariants I33, I38, I92).
	StateWithheld
	// BelievedStranger exempts a member from simulated forged messages while it accepts messages from non-members, as
	// it does when it has no data (invariant I39).
	BelievedStranger
	// HostileLearner allows extra elections, and more writes that need a retry, while a learner is malicious
	// (invariants I34, I38, I39).
	HostileLearner
	// HiddenClockJump limits each machine to one clock fault at a time, because two faults could cancel out and go
	// undetected (invariants I24, I43).
	HiddenClockJump
	// SlowHandover lets tests accept a slow leadership transfer to the highest-priority voter. The delay does not count
	// as recovery time (invariants I33, I94).
	SlowHandover
	// ForeignPace allows a group that speaks sofa-jraft's protocol to recover from faults more slowly than usual. The
	// hard time limit still applies (invariant I33).
	ForeignPace
	// EmptyFounder allows a founder that has lost its disk to start without the existing data, at that data's index
	// (invariant I26).
	EmptyFounder
	// LostResult allows a retried command to be reported as applied without its result, if the result could not be
	// stored (invariant I42).
	LostResult
	// FullDatabase lets tests demand only stale reads of a member whose state machine waits for room.
	FullDatabase
	// LateVerdict allows a group's reported health to be wrong for a while after a fault begins or ends (invariant
	// I50).
	LateVerdict
	// LateBeat lets tests accept a needless election for two election timeouts after a delayed heartbeat arrives from a
	// process that has exited (invariant I34).
	LateBeat
	// NoSleep lets tests accept that an idle group keeps sending heartbeats if a peer does not support pausing them
	// (invariant I93).
	NoSleep
	// EarlyCopy restricts tests that move a member by copying its data. They restart the original only after all voters
	// know the new address (invariant I74).
	EarlyCopy
	// OldMajority lets tests accept two cases of split brain. Members that never hear of a forced recovery keep serving after it
	// has excluded them (invariant I75). Partitioned processes may keep serving a deleted or replaced group.
	OldMajority
	// OlderRecovery keeps tests from letting an old release of the library perform a forced recovery, or lead after one
	// (invariant I75).
	OlderRecovery
	// UnseenReplica lets tests accept that a group is missed when all replicas are moved off a process that has lost
	// its disk.
	UnseenReplica
	// ManySilent lets a test declare dead machines gone for good, as an operator would. Until then, they may block
	// deleting or replacing a group. Many of them also look like a partition, which stops automatic repair.
	ManySilent
	// StaleAfterDeletion allows a process that has missed a group's deletion to serve stale reads of that group for a
	// while.
	StaleAfterDeletion
	// OtherSide lets a test delete a replica left over from before a forced recovery. The cluster leaves that to the
	// operator.
	OtherSide
	// UpgradeUnderWay lets a test finish a rolling upgrade before it retries a restore, because a group rejects a
	// backup from a newer version.
	UpgradeUnderWay
	// UnmeasuredCommand makes tests run a slow command before they send a burst of it to a group without trials.
	UnmeasuredCommand
	// PlainCommands makes tests give a deadline to each call of a plain state machine, and lets its quick commands be
	// refused beside slow ones.
	PlainCommands
	// LongCommand lets tests accept one election while a group without trials applies a long command.
	LongCommand
	// DisturbedTransfer lets a member act on its old leader's answers, or give up on them, for a while after a transfer (invariants
	// I12 and I21).
	DisturbedTransfer
	// CheapBurst lets the throttle delay a burst of quick calls that follows slow commands.
	CheapBurst
	// HiddenLock keeps tests from judging the throttle while a job locks the state outside node.Query.
	HiddenLock
	// ImportOverloads lets the protections delay the callers of a member that an import through a faster member saturates.
	ImportOverloads
	// ImportMeetsBacklog keeps tests from judging the throttle while a burst, a stall or a job overlaps an import.
	ImportMeetsBacklog
	// ImportTakesTurns lets an import delay calls with short deadlines.
	ImportTakesTurns
	// UnmeasuredBatch lets the first calls fail after the fixed time of a batch has risen above half a second.
	UnmeasuredBatch
	// TruncatedEntries lets the simulator write more before it measures a log that may still hold truncated entries (invariant I31).
	TruncatedEntries
	Excuses // the number of excuses
)

// String returns the title under which the manual describes this known limit.
func (e Excuse) String() string {
	return [Excuses]string{
		LostMajority:       "A majority loses its data",
		EarlyLoss:          "A voter fails while the group is new",
		SecondFounding:     "Empty members bootstrap a second group",
		UnnoticedRollback:  "A rollback goes unnoticed",
		DamagedState:       "A snapshot is damaged",
		NobodyMayLead:      "No running voter may lead",
		WitnessAtLimit:     "A witness is at its limit",
		UnfinishedChange:   "A change of the voters is unfinished",
		StrictMembers:      "A strict member has missed a change",
		StateWithheld:      "A restore withholds the state",
		BelievedStranger:   "A non-member with a certificate lies",
		HostileLearner:     "A learner is hostile",
		HiddenClockJump:    "Two jumps of the clocks cancel out",
		SlowHandover:       "The highest priority does not lead yet",
		ForeignPace:        "The group speaks the protocol of sofa-jraft",
		EmptyFounder:       "The member that brought existing data has lost it",
		LostResult:         "The result of a repeated command is lost",
		FullDatabase:       "A database has no room",
		LateVerdict:        "The health report is late",
		LateBeat:           "A beat of an ended process arrives late",
		NoSleep:            "A peer exchanges no beats",
		EarlyCopy:          "A copy runs before a move is known",
		OldMajority:        "Members that a recovery has excluded run again",
		OlderRecovery:      "An earlier release has made the recovery",
		UnseenReplica:      "A drained Host has lost its disk",
		ManySilent:         "Processes of a cluster are silent",
		StaleAfterDeletion: "A process misses a deletion",
		OtherSide:          "A recovery leaves a replica out",
		UpgradeUnderWay:    "A restore meets an unfinished upgrade",
		UnmeasuredCommand:  "A command suddenly takes long",
		PlainCommands:      "Plain commands all look alike",
		LongCommand:        "A command runs for five timeouts",
		DisturbedTransfer:  "A transfer is disturbed",
		CheapBurst:         "A burst looks like an overload",
		HiddenLock:         "A lock of your own looks like slow commands",
		ImportOverloads:    "An import can overload older machines",
		ImportMeetsBacklog: "An import leaves no time to catch up",
		ImportTakesTurns:   "An import takes turns",
		UnmeasuredBatch:    "A batch suddenly takes long",
		TruncatedEntries:   "Truncated entries keep their space",
	}[e]
}

// Excuse records that this test run has relied on the known limit e, if the condition is true. It returns the condition
// unchanged, so that it can be used inside a check.
func (h *History) Excuse(e Excuse, applies bool) bool {
	h.Excused[e] = h.Excused[e] || applies
	return applies
}
