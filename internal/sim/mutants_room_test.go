package sim

import (
	"slices"
	"testing"
)

var roomMutants = slices.Concat(plannedRoomMutants, ledgerMutants, lastingFaultMutants, policyMutants, targetMutants)

// plannedRoomMutants are defects of the planner. The seeds of TestRoomUnderFaults must find them.
var plannedRoomMutants = []mutant{
	{"a plan gives the same room to several replicas", "internal/operate/balance/room.go", [][2]string{
		{"p.disks[to].With(g.need())", "p.disks[to]"}}},
	{"a plan does not count replicas against the limit", "internal/operate/balance/room.go", [][2]string{
		{"p.stored[to]++", ""}}},
	{"a refill needs no room", "internal/operate/balance/room.go", [][2]string{
		{"if p.disks[id] == nil {", "if true {"}}},
	{"balancing leaves no margin on a disk", "internal/operate/balance/room.go", [][2]string{
		{"p.disks[to].IsAmple(g.need())", "true"}}},
	{"only the leader's report of a size counts", "internal/operate/balance/plan.go", [][2]string{
		{"g.Bytes = max(g.Bytes, g.views[id].Bytes)", "_ = id"}}},
	{"a refill waits for room without a reason", "internal/operate/balance/plan.go", [][2]string{
		{"shortage = err", "shortage = nil"}}},
}

// ledgerMutants are defects of a process's reservations. The seeds of TestLedgerUnderFaults must find them.
var ledgerMutants = []mutant{
	{"a process promises the same room twice", "internal/operate/room/ledger.go", [][2]string{
		{"max(arriving[k], held.bytes)", "min(arriving[k], held.bytes)"}}},
	{"a restart forgets the room for an install", "internal/operate/room/ledger.go", [][2]string{
		{"arriving[key{group: g}] = replica.Installing", "_ = g"}}},
	{"a dead sender keeps its room", "internal/operate/room/ledger.go", [][2]string{
		{"return r.until <= now", "return false"}}},
}

// lastingFaultMutants are defects of a cluster's repair. The seeds of TestRepairUnderLastingFaults must find them.
var lastingFaultMutants = []mutant{
	{"a repair tries only the first member that should leave", "internal/operate/balance/repair.go", [][2]string{
		{"if len(leavers) == 1 || p.canReplace(", "if true || p.canReplace("}}},
	{"the drain of a silent process is overlooked", "internal/operate/balance/full_disks.go", [][2]string{
		{"!drained || m.Incoming()", "!drained || p.Cluster[m.ID] == nil || m.Incoming()"}}},
	{"a dead voter holds up the drain of a full one", "internal/operate/balance/full_disks.go", [][2]string{
		{"(m.ID != leaving && !g.Down(leaving))", "m.ID != leaving"}}},
	{"a repair moves a group off full disks unasked", "internal/operate/balance/full_disks.go", [][2]string{
		{"!drained || m.Incoming()", "(!drained && !g.Down(leaving)) || m.Incoming()"}}},
	{"full disks keep a dead voter in its group", "internal/operate/balance/full_disks.go", [][2]string{
		{" && !p.replacesDownVoter(g, leaving)", ""}}},
	{"a repair returns to the target that it has given up", "internal/operate/balance/replicas.go", [][2]string{
		{"return to != p.givenUp[g.ID]", "return true"}}},
}

// policyMutants are defects of the autopilot beside full disks or an overload. The seeds of TestPlansUnderLastingFaults must find them.
var policyMutants = []mutant{
	{"the autopilot keeps a dead voter beside full disks", "internal/operate/policy/watch.go", [][2]string{
		{" || l.lacksRoom())", ")"}}},
	{"the autopilot demotes a full voter of a blocked group", "internal/operate/policy/watch.go", [][2]string{
		{"m.AilingFor = m.SilentFor", ""}}},
	{"the autopilot gives up a full voter that elections need", "internal/operate/policy/plan.go", [][2]string{
		{" && pl.keepsAnsweringVoters(s)", ""}}},
	{"the autopilot leaves a dead voter's vote vacant under load", "internal/operate/policy/plan.go", [][2]string{
		{" pl.growUnderLoad,", ""}}},
	{"the autopilot gives any missing vote to a learner that is behind", "internal/operate/policy/plan.go", [][2]string{
		{"if !p.HasVacancy {", "if len(p.voters)%2 != 0 {"}}},
	{"the autopilot gives a silent voter's vote to a learner that is behind", "internal/operate/policy/plan.go", [][2]string{
		{"relaxed := p.underLoad()", "relaxed := p.underLoad()\nif p.DeadAfter == 0 {\nreturn relaxed.replaceUnfit()\n}"}}},
}

const targetTests = "TestDrainWithTargetsUnderFaults|TestMoveKeepsATargetThatWorksOffItsBacklog|AfterFastWritesHaveFilledTheFollower"

// targetMutants are defects that spoil a move. The targetTests must find them.
var targetMutants = []mutant{
	{"a move takes a backlog for a lack of room", "placement/steps.go", [][2]string{
		{"c.Joined && c.DiskFull", "c.Joined"}}},
	{"a leader ignores the warning of a full follower", "internal/core/full_disk.go", [][2]string{
		{"p.diskFull = true", "_ = p"}}},
	{"a retry counts as progress", "placement/steps.go", [][2]string{
		{"j.leavesRetry = j.hasSubstitute(g)", "j.leavesRetry = false"}}},
	{"a move gives up its only target", "placement/targets.go", [][2]string{
		{"if j.leavesRetry {", "if false {"}}},
}

func failRoom(t *testing.T, list []mutant) {
	failSeeded(t, list, lastingFaultMutants, "../operate/balance", "TestRepairUnderLastingFaults")
	failSeeded(t, list, policyMutants, "../operate/policy", "TestPlansUnderLastingFaults")
	failSeeded(t, list, targetMutants, "../../placement", targetTests)
	failSeeded(t, list, plannedRoomMutants, "../operate/balance", "TestRoomUnderFaults")
	failSeeded(t, list, ledgerMutants, "../operate/room", "TestLedgerUnderFaults")
}
