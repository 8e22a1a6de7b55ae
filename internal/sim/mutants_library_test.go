package sim

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

// nodeMutants are defects that the seeded tests of package node must find.
var nodeMutants = []mutant{
	{"a member founds a group beside its earlier log", "internal/engine/replica/bootstrap.go", [][2]string{
		{"r.opts.Bootstrap.Mode = bootstrap.Never", "_ = bootstrap.Never"}}},
	{"a member resumes a superseded log", "internal/disk/datadir/stores_change.go", [][2]string{
		{"case own.last().Less(reached.last()):", "case false:"}}},
	{"a new log never supersedes the earlier one", "internal/engine/storage/given_stores.go", [][2]string{
		{"if status.WasCurrent && counts &&", "if false && counts &&"}}},
	{"a stop does not record the log's position", "internal/engine/replica/stop.go", [][2]string{{"r.stores.RecordStop()", ""}}},
	{"the watchdog misses a restore", "internal/engine/replica/restore_progress.go", [][2]string{
		{"return int64(r.progress())", "return int64(r.Now())"}}},
	{"the watchdog ignores progress", "internal/engine/snapshotter/watchdog.go", [][2]string{
		{"if count != w.sampled || w.isQueued {", "if w.isQueued {"}}},
	{"the watchdog overlooks a Saver's small writes", "internal/engine/snapshotter/write.go", [][2]string{
		{"counted.Count(&watch.moved)", "counted.Count(nil)"}}},
	{"a first learner begins without the existing data", "internal/engine/replica/start_log.go", [][2]string{
		{"waits := r.opts", "waits := false && r.opts"}}},
	{"a stopping leader ignores its followers' commands", "internal/engine/replica/stop_handover.go", [][2]string{
		{"ok && b.Seq != 0 {", "ok && b.Seq != 0 && false {"}}},
	{"a contradicted survivor installs the leader's snapshot", "internal/core/roster/surviving_writes.go", [][2]string{
		{"recovery, isApart}", "recovery, isApart && false}"}}},
	{"a gap is appended before a quorum can append it", "internal/core/index_skip.go", [][2]string{
		{"return id == c.o.ID ||", "return true ||"}}},
}

// clientMutants are defects that the seeded tests of package client must find.
var clientMutants = []mutant{
	{"the client stays with a member that is behind", "client/members.go", [][2]string{
		{`response.Header.Get(behindHeader) != ""`, "false"}}},
	{"the client never returns to a member", "client/probe.go", [][2]string{{"if len(m.all) == 1 {", "if true {"}}},
	{"the client sends writes to a slow member that refuses them too", "client/pace.go", [][2]string{
		{"!slow.pace.hasRefusedWrite", "true"}}},
	{"the client leaves a slow member that alone accepts writes", "client/pace.go", [][2]string{
		{"slow.lastAcceptedWrite > quick.lastAcceptedWrite", "false"}}},
	{"the client learns no member", "client/learn.go", [][2]string{{"m.all = all", ""}}},
	{"the client stays with a slow member", "client/pace.go", [][2]string{{"p.slow = true", ""}}},
	{"the client stays with a slow member if most reads miss", "client/statuses.go", [][2]string{
		{"case s.successLeft > 0:", "case isSuccess(s.latest):"}}},
	{"the client prefers a member whose failures skip the work", "client/statuses.go", [][2]string{{"max(took, s.successTook)", "took"}}},
	{"the client blames a member for a few misses", "client/statuses.go", [][2]string{
		{"s.successLeft == 0, clearly", "s.successLeft == 0, clearly || s.successLeft == 0"}}},
	{"the client keeps a member that finds none of few records", "client/statuses.go", [][2]string{
		{"theirs = theirs * s.failedInRow / compared", ""}}},
	{"the client never tries a slow member again", "client/pace.go", [][2]string{{"p.trialAfter == 0", "false"}}},
	{"the client blames a member for a slow route", "client/pace.go", [][2]string{{"m.readTurn == 0 && vary", "false"}}},
	{"the client keeps a group's first leader", "client/groups.go", [][2]string{{"if old == leader {", "if old != 0 {"}}},
	{"the client stays with a group's failed leader", "client/groups.go", [][2]string{{"member.hasFailed()", "false"}}},
	{"the client stays with a group's frozen leader", "client/groups.go", [][2]string{{"now.Sub(p.waitingSince) < leaderPatience", "true"}}},
	{"the client moves to a group that has run beside its own", "client/identity.go", [][2]string{
		{"gone && !member.coexists", "gone && true"}}},
	{"the client believes a server that names no group", "client/identity.go", [][2]string{
		{"o.retryable || m.trusts(from)", "true"}}},
}

// storedKeyMutants concern keys in sessions, which only stored logs have. The seeded tests of the applier must find them.
var storedKeyMutants = []mutant{
	{"retries: the table overlooks the session of a key", "internal/member/apply/keys.go", [][2]string{
		{"t.byID[c.ID] != nil", "false"}}},
}

// requestKeyMutants are defects in the keys of keyless routes. The seeded retries of package service must find them, with a plain
// and with a typed state machine.
var requestKeyMutants = []mutant{
	{"request keys: a command gets no key", "internal/routecalls/key.go", [][2]string{{`r.Client.Key != ""`, "false"}}},
	{"request keys: all commands share a position", "internal/routecalls/key.go", [][2]string{{"t.sequence.position++", ""}}},
	{"request keys: a row overtakes a failed one", "internal/routecalls/prefix.go", [][2]string{
		{"case !isNext:", "case !isNext && false:"}}},
	{"request keys: a session goes on after a failed row", "internal/engine/calls/pipeline.go", [][2]string{
		{"isRefused = s.pipeline.HasFailed() &&", "isRefused = false &&"}}},
}

// keyTurnMutants need a retry that meets only some of its commands, in another order. The tests of package routecalls try every order.
var keyTurnMutants = []mutant{
	{"request keys: commands don't take turns", "internal/routecalls/key.go", [][2]string{{"s.isBusy = true", "defer func() { s.position++ }()"},
		{"t.sequence.position++", ""}}},
	{"request keys: a failed command uses up its position", "internal/routecalls/key.go", [][2]string{{"if usesPosition(err) {", "if true {"}}},
}

// keyExpiryMutants are defects in the expiry of a request's key.
var keyExpiryMutants = slices.Concat(lateRuleMutants, lateCallMutants, firstKeyMutants)

// lateRuleMutants concern commands that begin after their route has returned. The tests of package routecalls must find them.
var lateRuleMutants = []mutant{
	{"key expiry: a marked retry outlasts its key", "internal/routecalls/key.go", [][2]string{
		{"r.hasReturned && !r.Client.IsRetry", "r.hasReturned"}}},
	{"key expiry: a running route outlasts its key", "internal/routecalls/key.go", [][2]string{
		{"r.hasReturned && !r.Client.IsRetry", "!r.Client.IsRetry"}}},
	{"key expiry: an unanswered command is sent again", "internal/routecalls/key.go", [][2]string{
		{"t.sequence.mayBeForgotten || t.isExpiring()", "false"}}},
	{"key expiry: a call's own retry is overlooked", "internal/routecalls/late.go", [][2]string{
		{"t.isExpiring() && errors.Is(err, callerr.ErrAfterLostAnswer)", "false"}}},
	{"key expiry: a late command never begins with a lookup", "internal/routecalls/late.go", [][2]string{
		{"time.Now().After(t.expires)", "false"}}},
	{"key expiry: the local clock makes a key last", "internal/routecalls/late.go", [][2]string{
		{"t.isLookup() && !refusal.Now.After(t.expires)", "refusal.Now.IsZero()"}}},
}

// lateCallMutants hide a fact from that rule. The tests of package service must find them.
var lateCallMutants = []mutant{
	{"key expiry: Apply hides its lost answer", "internal/engine/calls/command.go", [][2]string{
		{"past.hasLostAnswer || outcome != raft.NotAppended", "false"}}},
	{"key expiry: Do hides its lost answer", "typed/command_send.go", [][2]string{
		{"earlier != raft.NotAppended && errors.Is(err, raft.ErrKeyExpired)", "false"}}},
	{"key expiry: SubmitWait resends the caller's buffer", "internal/routecalls/node.go", [][2]string{{"if turn.mayOutlast {", "if false {"}}},
}

// firstKeyMutants concern a Transport that does not know the service's time. The tests of package client must find them.
var firstKeyMutants = []mutant{
	{"key expiry: a first key without room is kept", "client/call.go", [][2]string{{"c.lacksExpiry = !known", "c.lacksExpiry = false"}}},
	{"key expiry: a first key is replaced after a lost answer", "client/call.go", [][2]string{{"|| c.maybeApplied || !o.unapplied", "|| !o.unapplied"}}},
	{"key expiry: a first key is replaced after a command", "client/call.go", [][2]string{{"|| !o.unapplied || o.response", "|| o.response"}}},
}

// retryMutants are defects that the seeded retries of package service must find, with a plain and with a durable state machine.
var retryMutants = []mutant{
	{"retries: a snapshot lacks the keys", "internal/member/apply/sessions_codec.go", [][2]string{{"; t.keys.used {", "; false {"}}},
	{"retries: an attempt runs after its key has expired", "internal/keytable/store.go", [][2]string{
		{"case c.Expires != 0 && r.at > c.Expires:", "case false:"}}},
	{"retries: the table compares commands in place of requests", "internal/member/apply/keys_match.go", [][2]string{
		{"if haveRequests(first, later) {", "if false {"}}},
}

// failSeeded runs the given tests of the package in dir, with each mutant of list that is in table.
func failSeeded(t *testing.T, list, table []mutant, dir, tests string, flags ...string) {
	list = slices.DeleteFunc(slices.Clone(list), func(m mutant) bool { return !m.isIn(table) })
	programs := plant(t, dir, list, "-test.run", tests)
	for _, m := range list {
		t.Run(m.name, func(t *testing.T) {
			out, _ := runPlanted(programs[m.name](t), m.name, append([]string{"-test.run", tests, "-test.failfast"}, flags...)...)
			require.Contains(t, out, "--- FAIL: Test")
		})
	}
}
