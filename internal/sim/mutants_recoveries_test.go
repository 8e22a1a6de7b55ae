package sim

const severalRecoveriesFile = "internal/core/several_recoveries.go"

// recoveryScripted are defects in forced recoveries, and in the rules that keep a group from needing one.
var recoveryScripted = []mutant{
	{"recovered survivors are ranked by their random terms", severalRecoveriesFile, [][2]string{
		{"if !c.log.EndsWithRecovery() {\n\t\treturn b", "if true {\n\t\treturn b"}}},
	{"a recovered voter counts the entry of its recovery", severalRecoveriesFile, [][2]string{
		{"v.last, v.beforeRecovery, v.ledApart = c.log.LastLed(), c.log.LastLed(),", "v.ledApart ="}}},

	{"the only voter follows an unknown leader", "internal/core/roster/unknown_peers.go", [][2]string{{"v.endPeerCheck(false)", ""}}},
	{"the only voter refuses a recovery although it lacks its state", "internal/core/roster/unknown_peers.go", [][2]string{
		{"if !v.log.LacksState() {\n\t\tv.endPeerCheck", "if true {\n\t\tv.endPeerCheck"}}},
	{"a leader without state makes itself the only voter", "internal/core/damaged_snapshot.go", [][2]string{
		{"return !c.log.LacksState()\n", "return true\n"}}},
	{"a leader forgets which voter lacks its state", "internal/core/damaged_snapshot.go", [][2]string{
		{"(p.applied == 0 || p.applied >= c.leading.lostUpTo[v.ID]) && ", ""}}},
	{"a re-elected leader is not told of a lost state", "internal/core/damaged_snapshot.go", [][2]string{
		{" && c.offeredIn == c.term()", ""}}},
	{"a change relies on the state of a voter that is down", "internal/core/damaged_snapshot.go", [][2]string{
		{" && c.answersDuring(ch, p)", ""}}},
	{"a waiting change keeps a leader without state in office", "internal/core/priorities.go", [][2]string{
		{" && (l.change.appended || !c.log.LacksState())", ""}}},
}

// coreTestMutants are defects that need a moment or a size that the simulator does not have. The tests of package core must find
// them.
var coreTestMutants = []mutant{
	{"a slow command is replayed", "internal/core/trials.go", [][2]string{
		{"if commit < t.slowUpTo {", "if false {"}}},
	{"a batch overtakes a refused command whose batch awaits its trial", "internal/core/forwarding.go", [][2]string{
		{"Seq: b.Seq, Refused: reply.Refused}", "Seq: b.Seq}"}}},
	{"a lost batch overtakes one that was refused for a transfer", "internal/core/forward/sender.go", [][2]string{
		{"Unanswered: s.drained + uint32(i),", "Unanswered: uint32(i),"}}},
	{"an unsound leader tries commands", "internal/core/trials.go", [][2]string{{"if c.described.IsDiverged(c.configuration()) {", "if false {"}}},
	{"a vote counts the entry of a late survivor's recovery", severalRecoveriesFile, [][2]string{{"r.last.Index--", ""}}},
	{"an abandoned recovery beats a longer log", severalRecoveriesFile, [][2]string{
		{"c.log.LastLed().Index >= recovery.Index", "false"}}},
	{"a recovered leader takes commands before its recovery is committed", "internal/core/founding.go", [][2]string{
		{"c.configuration().Recovery.Index > c.log.Commit()", "false"}}},
	{"a deposed leader's entries keep it out of a second recovery", "internal/core/raftlog/recovered_writes.go", [][2]string{
		{"err == nil && opening.Recovery.Term == under", "err == nil && opening.Recovery.Term == under && false"}}},
	{"a full follower sleeps although it lags", "internal/core/quiescence.go", [][2]string{
		{"c.quiet() && current}", "c.quiet() && (current || true)}"}}},
	{"a recovery forgets a diverged survivor", "internal/core/forced_recovery.go", [][2]string{
		{"message.VerificationAfterRecovery(c.configuration(), voters, c.o.ID)", "raft.Verification{}"}}},
	{"a refused command frees no space", "internal/core/hooks.go", [][2]string{{"c.compactAfterRefusal()", ""}}},
	{"a lost first leader is not told of its removal", "internal/core/roster/group_identity.go", [][2]string{
		{"Removed: mayBeOwn &&", "Removed: false &&"}}},
	{"a reset to a damaged snapshot is acknowledged at once", "internal/core/raftlog/figure2_log.go", [][2]string{
		{"l.awaitResetToDamaged(start.Last)", ""}}},
	{"any number of commands may wait for room", "internal/core/forwarding.go", [][2]string{
		{"case h.bytes+bytes > c.o.MaxPendingBytes,", "case false,"}}},
	{"members: an empty member doubts its group after one lost question", "internal/core/roster/other_deployments.go", [][2]string{
		{"if check.hasTimedOut(&v.times) {", "if check.waited > 0 {"}}},
	{"members: a peer's stored address is not tried", "internal/core/roster/addresses.go", [][2]string{
		{"Choices(id, stored.Addr, ", "Choices(id, stored.Addr[:0], "}}},
	{"members: an outdated record of an address counts", "internal/core/roster/copies.go", [][2]string{
		{"v.o.LastServed == v.ownAddrs()", "v.o.LastServed.Given == v.ownAddrs().Given"}}},
	{"members: a diverged leader without a successor accepts commands", "internal/core/admission.go", [][2]string{
		{"&& c.trialsAreBlocked():", "&& false:"}}},
	{"members: a diverged leader without a successor keeps its queue", "internal/core/hooks.go", [][2]string{{"c.refuseBlockedTrials()", ""}}},
}

// coreTests are the tests that find coreTestMutants.
const coreTests = "SlowCommandIsNotReplayed|NoLostBatchOvertakes|AwaitsItsTrial|DivergedLeaderTriesNo|LateVotesElectNo|AbandonedRecovery|UncommittedRecovery|SecondRecoveryReplaces|ResetKeepsDifferences|RefusalForLackOfRoom|LostFirstLeader|AtMostTwiceTheLimit|ResetToADamaged|FullFollowerThatLags|NoDoubtForLost|TriesTheStoredAddress|RecordCountsOnly|WithoutASuccessor"

// nodeTestMutants are defects that depend on a member's files, transport, options or callers. The tests of package node must
// find them.
var nodeTestMutants = []mutant{
	{"an unsound member goes on after a batch with an error of its disk", "internal/member/apply/applier.go", [][2]string{
		{"case !a.acceptResults(commands):", "case false:"}}},
	{"an unsound member stores an error of its disk for a retry", "internal/member/apply/series.go", [][2]string{
		{"if !a.acceptResult(e.Index, value) {", "if false {"}}},
	{"an unsound member answers a read that was waiting", "internal/engine/calls/read.go", [][2]string{{"err = r.checkState(&o)", ""}}},
	{"an unsound member answers a command that was under way", "internal/engine/calls/waiter.go", [][2]string{
		{"wrong != nil && err == nil {", "wrong != nil && false {"}}},
	{"an unsound leader keeps its work", "internal/engine/replica/effects.go", [][2]string{
		{"t.Term != 0 && wrong != nil {", "false && wrong != nil {"}}},
	{"a compacted log accepts another group's snapshots", "internal/core/snapshot_identity.go", [][2]string{
		{"if len(snapshots) == 0 ||", "if true ||"}}},
	{"an outdated record refuses a member's own snapshots", "internal/core/snapshot_identity.go", [][2]string{
		{"return !newest.Counts(id, log.HardState.Incarnation)", "return true"}}},
	{"a Host accepts another group's snapshots", "internal/core/snapshot_identity.go", [][2]string{
		{"if isOfLog && livesDiffer(", "if false && isOfLog && livesDiffer("}}},
	{"the hint of an earlier log refuses a member's own snapshots", "internal/core/snapshot_identity.go", [][2]string{
		{"isOfLog := isUnique && message.SameDataDir(log.HardState.Incarnation, h.Incarnation)", "isOfLog := isUnique"}}},
	{"a young log accepts another group's snapshots", "internal/core/snapshot_identity.go", [][2]string{
		{"if !livesDiffer(committedLife(", "if true || !livesDiffer(committedLife("}}},
	{"a configuration that fits into no message is appended", "internal/core/paper_membership.go", [][2]string{
		{"if err := c.checkSize(conf, target); err != nil {", "if err := error(nil); err != nil {"}}},
	{"pings keep the pace of a timeout that was lowered", "internal/core/observe/observe.go", [][2]string{
		{"s.pingAt = min(s.pingAt, now+interval)", ""}, {"f.pingAt = min(f.pingAt, now+interval)", ""}}},
	{"calls wait for room without a bound", "internal/engine/calls/room.go", [][2]string{
		{"|| waiting > maxAwaitingRoom {", "{"}}},
	{"a call without a key does not wait for room", "internal/engine/calls/room.go", [][2]string{
		{"if call.Deadline == 0 ||", "if true ||"}}},
	{"a call waits for room until no commit can finish", "internal/engine/admission/call.go", [][2]string{
		{"c.Deadline-latency-latency/4", "c.Deadline"}}},
	{"the group's time ignores a log that is ahead", "internal/engine/replica/entry_time.go", [][2]string{
		{"r.logClock.group.Applied(r.Now(), t)", ""}}},
}

// nodeTests are the tests that find nodeTestMutants.
const nodeTests = "ErrorOfOneDisk|CallThatWaitsFails|DivergedLeaderDoesNoWork|OfAnotherGroup$|ConfigurationMustFit|PingsFollowALoweredTimeout|ValuesWaitsForRoom|CallsThatWaitForRoom|NowIsTheTime"
