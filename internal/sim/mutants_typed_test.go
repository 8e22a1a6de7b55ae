package sim

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

// typedMutants are defects of alarms, listings, feeds, comparisons and rollbacks, which package typed must find.
var typedMutants = []mutant{
	{"an unsound leader delivers events", "typed/feed_poll.go", [][2]string{
		{"if err := a.member.checkSound(); err != nil {", "if err := error(nil); err != nil {"}}},
	{"an unsound member continues a watch", "typed/query.go", [][2]string{{"err = handle.Open(r.node).CheckSound()", ""}}},
	{"an unsound trial goes on without an entry in flight", "typed/trial.go", [][2]string{{"t.fatal = err", ""}}},
	{"a new command with an error of the disk stops its member", "typed/trial.go", [][2]string{
		{"if t.replaying && errors.As(", "if errors.As("}}},
	{"a trial stores an error of its disk in the entry", "typed/trial.go", [][2]string{
		{"err = t.runner.refuseDiskResult(command, local)", "failed, err = withRefusal(given, e.Data, command.refusalReply(local), maxBytes)\nreply = command.refusalReply(local)"}}},
	{"an error of the leader's disk is final", "internal/engine/calls/trial.go", [][2]string{
		{"raft.NotAppended, message.ErrFailsTrial)", "raft.NotAppended, callerr.Final(message.ErrFailsTrial))"}}},
	{"a trial repeats the effects of void commands", "typed/trial_effects.go", [][2]string{
		{"recorded.id == entry.ID() && !recorded.opaque", "!recorded.opaque"}}},
	{"a trial repeats a command that has replaced a Map", "typed/trial.go", [][2]string{
		{"changes, !complete", "changes, !complete && false"}}},
	{"a trial does not repeat the events of a command", "typed/internal/statetype/redo.go", [][2]string{
		{"range c.logs {", "range c.logs[:0] {"}}},
	{"a trial does not repeat the dropping of events", "typed/internal/eventlog/copies.go", [][2]string{
		{"*l = c.after\n\tl.events = kept", "_ = kept"}}},
	{"a trial passes a time in a zone", "typed/trial.go", [][2]string{{"if !t.replaying {", "if false {"}}},
	{"an alarm rings early", "typed/alarm.go", [][2]string{
		{"!at.IsZero() && !at.After(e.Time)", "!at.IsZero()"}}},
	{"an alarm that keeps up is not paced", "typed/alarm.go", [][2]string{
		{"case due.After(a.asked.Add(-worker.Settle)):", "case false:"}}},
	{"an alarm that makes progress is paced", "typed/alarm.go", [][2]string{
		{"case due.Equal(a.rungFor) && a.parts > 0:", "case false:"}}},
	{"stamping the same fields counts as progress", "typed/alarm.go", [][2]string{
		{"a.reached[e.Reach] = true", ""}}},
	{"a caller that retries has left", "typed/trial.go", [][2]string{
		{"(hash[:]), c.Keyed", "(hash[:]), false"}}},
	{"a long job outruns a follower", "typed/alarm_followers.go", [][2]string{
		{"p.Applied < w.commit", "false"}}},
	{"storing the same value counts as progress", "typed/internal/btree/btree.go", [][2]string{
		{"!existed || !bytes.Equal(old, value)", "!existed || bytes.Equal(old, old)"}}},
	{"going back skips the entry at the cursor", "typed/internal/btree/span.go", [][2]string{
		{"s.StopAt(successor(key))", "s.StopAt(key)"}}},
	{"going back lists a value at its last key", "typed/internal/pack/listing.go", [][2]string{
		{"index.First(whole, position, value)", "index.First(back, position, value)"}}},
	{"a value is counted for each of its keys", "typed/internal/pack/listing.go", [][2]string{
		{" || s.Range.mayRepeat(x)", ""}}},
	{"a reader that is woken skips an event", "typed/internal/eventlog/readers.go", [][2]string{
		{"key := events[i].key",
			"key := events[i].key; r.at = Position{r.at.count + 1, events[i].stamp()}"},
		{"\t\t}\n\t\tr.at = Position{r.at.count + 1, events[i].stamp()}", "}"}}},
	{"a feed drops an event that is not delivered", "typed/internal/eventlog/log.go", [][2]string{
		{"needed = min(needed, p.count)", "_ = p"}}},
	{"a receipt names only one of the deliveries", "typed/feed_delivery.go", [][2]string{
		{`r.Deliveries[d.name] = ""`, "_ = d"}}},
	{"a command is never split", "typed/feed_delivery.go", [][2]string{
		{"d.failures++", "d.failures = 0"}}},
	{"a split command does not shrink any further", "typed/feed_delivery.go", [][2]string{
		{"case !d.whole && l.IsInsideCommand(from):", "case false:"}}},
	{"a part is not marked", "typed/internal/eventlog/read.go", [][2]string{
		{"part[i-1].More = true", "part[i-1].More = false"}}},
	{"an outage splits a command", "typed/feed_delivery.go", [][2]string{
		{"return d.attempt(ctx, true)",
			"select { case <-time.After(15 * time.Second): case <-ctx.Done(): }; return d.attempt(ctx, true)"}}},
	{"a delivery splits a command of an accepted size early", "typed/feed_delivery.go", [][2]string{
		{"size.events <= d.accepted.events", "size.events < 0"}}},
	{"a delivery splits early although its first event has failed", "typed/feed_delivery.go", [][2]string{
		{"d.failures, d.suspectsOutage = 0, true", "d.failures = 0"}}},
	{"a comparison does not stop the timers", "typed/machine.go", [][2]string{
		{"c.Verification.Pending == c.Index", "false"}}},
	{"a state with a long pause is compared", "typed/internal/compare/compare.go", [][2]string{
		{"case pause > maxComparedPause:", "case false:"}}},
	{"an indexed field may become a pointer", "typed/internal/schema/conflicts.go", [][2]string{
		{"found == pack.FieldFound && ours != theirs", "false && found == pack.FieldFound && ours != theirs"}}},
	{"a canary with a retyped argument runs", "typed/internal/schema/conflicts.go", [][2]string{
		{"if !all.program.OwnCodec {", "if false {"}}},
	{"a canary with a changed index runs", "typed/internal/schema/conflicts.go", [][2]string{
		{"t := all.tally(&full); t.loses()", "t := all.tally(&full); false"}}},
	{"a failed command is undone only on trial", "typed/runner.go", [][2]string{
		{"if err != nil || reply[0] == wire.ReplyRefusal {", "if err != nil {"}}},
	{"a member replays a dropped command", "internal/engine/replica/start_replay.go", [][2]string{
		{"if end == last {", "if false {"}}},
	{"a member replays a dropped check", "typed/internal/schema/gate.go", [][2]string{
		{"if unique < 0 || (c.Atomic && ", "if unique < 0 || ("}}},
	{"a state is deleted before the replay", "internal/engine/replica/start_replay.go", [][2]string{
		{"if applied.Load() >= last {", "if true {"}}},
}

// failing names the test that each of them must fail.
var failing = map[string]string{
	"an alarm rings early":                        "TestAlarmRingsOnTime",
	"an alarm that keeps up is not paced":         "TestAlarmThatIsAlwaysDueAgainIsPacedAndNotLate",
	"an alarm that makes progress is paced":       "TestAlarmIsPacedOnlyWithoutProgress",
	"a long job outruns a follower":               "TestLongJobWaitsOnlyForAFollowerThatAdvances",
	"stamping the same fields counts as progress": "TestAlarmWithoutTheMarkerIsPacedUnlessItReachesOtherRecords",
	"a caller that retries has left":              "TestLeaderStaysWhileACallerMayBeWaiting",
	"storing the same value counts as progress":   "TestAlarmIsPacedOnlyWithoutProgress",
	"going back skips the entry at the cursor":    "TestListingsMatchAModel",
	"going back lists a value at its last key":    "TestListingsMatchAModel",
	"a value is counted for each of its keys":     "TestListingsMatchAModel",
	"a reader that is woken skips an event":       "TestFollow",
	"a feed drops an event that is not delivered": "TestDeliveryThatIsBehindWarnsAndLosesNothing",
	"a receipt names only one of the deliveries":  "TestDeliveryGetsAllOfALargeFirstBurst",
	"a command is never split":                    "TestLargeCommandsAreDeliveredThroughFaults",
	"a split command does not shrink any further": "TestLargeCommandsAreDeliveredThroughFaults",
	"a part is not marked":                        "TestLargeCommandsAreDeliveredThroughFaults",
	"an outage splits a command":                  "TestAnOutageSplitsNoCommand",
	"a comparison does not stop the timers":       "TestStatesAreComparedRarelyAndOnlyAfterChanges",
	"a state with a long pause is compared":       "TestAStateWithALongPauseIsNotCompared",
	"an indexed field may become a pointer":       "TestEditsCostAtMostTheCanary",
	"a canary with a retyped argument runs":       "TestEditsCostAtMostTheCanary",
	"a canary with a changed index runs":          "TestEditsCostAtMostTheCanary",
	"a failed command is undone only on trial":    "TestFailedCommandsLeaveNoTrace",
	"a member replays a dropped command":          "TestMemberWithoutItsSnapshotReplaysNoDroppedCommand",
	"a member replays a dropped check":            "TestMemberWithoutItsSnapshotReplaysNoDroppedCheck",
	"a state is deleted before the replay":        "TestMoveToMemoryKeepsTheStateOnDiskUntilTheLogIsReplayed",

	"an unsound leader delivers events":   "TestDivergedLeaderDeliversNoEvent",
	"an unsound member continues a watch": "TestDivergedMemberEndsItsWatchesAndFeeds",

	"an unsound trial goes on without an entry in flight":      "TestEntryInFlightWithAnErrorOfTheMachineVoidsTheTrial",
	"a new command with an error of the disk stops its member": "TestNewCommandWithAnErrorOfTheMachineIsRefusedAndLeavesNoTrace",
	"a trial stores an error of its disk in the entry":         "TestNewCommandWithAnErrorOfTheMachineIsRefusedAndLeavesNoTrace",
	"an error of the leader's disk is final":                   "TestNewCommandWithAnErrorOfTheMachineIsRefusedAndLeavesNoTrace",

	"a trial repeats the effects of void commands":      "TestTrialSeesExactlyWhatTheEntryWillSee",
	"a trial repeats a command that has replaced a Map": "TestTrialSeesExactlyWhatTheEntryWillSee",
	"a trial does not repeat the events of a command":   "TestTrialSeesExactlyWhatTheEntryWillSee",
	"a trial does not repeat the dropping of events":    "TestTrialSeesExactlyWhatTheEntryWillSee",
	"a trial passes a time in a zone":                   "TestCommandThatLeavesATimeInAZoneIsRefused",

	"a delivery splits a command of an accepted size early":       "TestCallsThatHangSplitNoCommandOfAnAcceptedSize",
	"a delivery splits early although its first event has failed": "TestAFirstEventThatFailsAloneDelaysTheNextSplit",
}

// failAll runs the tests of package typed with those of the mutants that they must find.
func failAll(t *testing.T, list []mutant) {
	list = slices.DeleteFunc(slices.Clone(list), func(m mutant) bool { return !m.isIn(typedMutants) })
	programs := plant(t, "../../typed", list, "-test.run", "TestFeedsAndAlarmsUnderChaos")
	for _, m := range list {
		t.Run(m.name, func(t *testing.T) {
			out, _ := runPlanted(programs[m.name](t), m.name, "-test.run", "^"+failing[m.name]+"$",
				"-test.timeout", "5m")
			require.Contains(t, out, "--- FAIL: "+failing[m.name])
		})
	}
}
