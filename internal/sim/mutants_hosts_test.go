package sim

// hostScripted are defects of sleep, liveness, the shard and the shared log. The seeds of
// TestScenarioHosts find them, or the scenarios on hosts.
var hostScripted = []mutant{
	{"on a host, a state machine gets entries whatever the budget says", "internal/member/memory_share.go", [][2]string{
		{"m.core.SetMaxApplyBytes(max(limit, s.MinApplyBytes))", "m.core.SetMaxApplyBytes(s.maxApplyBytes)"}}},
	{"on a host, entries that overflow the budget are not charged", "internal/member/memory_share.go", [][2]string{
		{"held = s.round(applying)", "held = 0"}}},
	{"on a host, unwritten entries are not charged", "internal/member/memory_share.go", [][2]string{
		{"s.setUnwrittenCharge(s.round(m.core.UnwrittenMemory()))", ""}}},
	{"on a host, unwritten entries of a follower have no limit", "internal/core/slow_disk.go", [][2]string{
		{"if message.IsCommand(&entries[i]) && c.awaitsDisk(more) {", "if message.IsCommand(&entries[i]) && false {"}}},
	{"on a host, unwritten entries of a leader have no limit", "internal/core/forwarding.go", [][2]string{
		{"if c.commandAwaitsDisk(memory) {", "if false {"}}},
	{"on a host, unwritten entries that were forwarded have no limit", "internal/core/forwarding.go", [][2]string{
		{" || c.batchAwaitsDisk(b)", ""}}},
	{"on a host, a hung state machine keeps every entry", "internal/core/full_disk.go", [][2]string{
		{"over := limit > 0 &&", "over := false && limit > 0 &&"}}},
	{"on a host, a version rises although a member withholds it", "internal/message/report.go",
		[][2]string{{" - min(r.Withheld, r.Version)", ""}}},
	{"on a host, a withheld version keeps a group awake", "internal/core/metadata/version.go",
		[][2]string{
			{"f.report.Allows() <= conf.Version", "false"}}},
	{"on a host, a sleeping group misses that its version may rise",
		"internal/core/metadata/own.go", [][2]string{
			{"return (now < o.tellUntil &&", "return (false &&"}}},
	{"on a host, a member compares states out of turn", "internal/core/state_comparisons.go",
		[][2]string{
			{"c.described.Defer(waits)", ""}}},
	{"on a host, liveness confirms a read", "internal/core/quiescence.go", [][2]string{
		{"\tslept, deferred :=",
			"\tif c.liveQuorum() {\n\t\tc.confirmReads(l.round)\n\t}\n\tslept, deferred :="}}},
	{"on a host, each write puts off the next round", "internal/core/quiescence.go", [][2]string{
		{"\tif pause < c.times.maxDeferral {", "\tif c.planDeferredRound(); pause < c.times.maxDeferral {"}}},
	{"on a host, a leader never rests", "internal/core/quiescence.go", [][2]string{
		{"return !c.o.LeaseReads &&", "return false &&"}}},
	{"on a host, a leader rests on a lost append", "internal/core/quiescence.go", [][2]string{
		{" || p.Match() < last ||", " ||"}}},
	{"on a host, a leader rests beside a hung state machine", "internal/core/quiescence.go",
		[][2]string{
			{" || p.applied < l.deferral.owed ||", " ||"}}},
	{"on a host, a leader rests while a follower asks", "internal/core/quiescence.go", [][2]string{
		{" || !b.settled ||", " ||"}}},
	{"on a host, a resting leader misses that a host is back", "internal/core/quiescence.go",
		[][2]string{
			{"return !c.o.Links.To(p.ID).Down()", "return false"}}},
	{"on a host, a rest counts as a silence of the quorum", "internal/core/quiescence.go", [][2]string{
		{"replied, l.since, l.sleep.sleptAt)", "replied, l.since)"}}},
	{"on a host, a rest makes followers seem to lag", "internal/core/quiescence.go", [][2]string{
		{"return c.o.Links != nil && c.leading.sleep", "return false && c.leading.sleep"}}},
	{"on a host, the commit index is announced twice", "internal/core/commit_announcements.go", [][2]string{
		{"p.toldAhead = commit", ""}}},
	{"on a host, liveness acknowledges entries", "internal/core/quiescence.go", [][2]string{
		{"\tc.roster().KeepContact(p.ID)\n",
			"\tc.roster().KeepContact(p.ID)\n\tp.OnAccepted(asLeader{c}, max(p.Match(), p.Next()-1))\n\tc.countCommit()\n"}}},
	{"on a host, a leader sleeps without a quorum", "internal/core/quiescence.go", [][2]string{
		{"objects) && c.liveQuorum() &&", "objects) &&"}}},
	{"on a host, a leader sleeps while a follower lags", "internal/core/quiescence.go", [][2]string{
		{"p.Match() < last || p.applied < last || p.State() != replicator.Replicate ||", "last == 0 ||"}}},
	{"on a host, a leader sleeps on a lost probe", "internal/core/quiescence.go", [][2]string{
		{" || p.State() != replicator.Replicate ||", " ||"}}},
	{"on a host, former members keep a group busy", "internal/core/roster/unknown_peers.go", [][2]string{
		{"pause = v.times.removedPause", "_ = pause"}}},
	{"on a host, a follower waits for heartbeats for ever", "internal/core/quiescence.go", [][2]string{
		{"case !b.agreed:", "case false:"}}},
	{"on a host, an empty member agrees to an old offer of sleep", "internal/core/quiescence.go",
		[][2]string{{"h.Support.Sleep && known &&", "h.Support.Sleep && (known || true) &&"}}},
	{"on a host, a member trusts a leader that it can't answer", "internal/core/quiescence.go",
		[][2]string{{" && reaches {", " && (reaches || true) {"}}},
	{"on a host, a dead peer keeps its groups awake", "internal/core/quiescence.go", [][2]string{
		{"return !b.absent && (!b.live ||", "return (!b.live ||"}}},
	{"on a host, a sleeping leader forgets absent followers", "internal/core/quiescence.go",
		[][2]string{
			{"min(c.probeAbsent(), ", "min("}}},
	{"on a host, a leader misses the pings before it sleeps", "internal/core/quiescence.go",
		[][2]string{
			{"\tc.observeLink(p)\n\tif hostAnswers", "\tif hostAnswers"}}},
	{"on a host, an overtaken heartbeat starts a campaign", "internal/core/election_timer.go",
		[][2]string{
			{"case round < c.support.round:", "case false:"}}},
	{"on a host, a former learner keeps asking", "internal/core/quiescence.go", [][2]string{
		{"return !member && !c.electable()", "return !member && false"}}},
	{"on a host, a heartbeat counts that can't be answered", "internal/core/liveness/peer.go",
		[][2]string{
			{`case b.Addr == "" && p.addr == "":`, "case false:"}}},
	{"on a host, a leader sleeps on a report of a full disk", "internal/core/quiescence.go",
		[][2]string{
			{"if p.diskFull != link.DiskFull {", "if false {"}}},
	{"on a host, a hung disk puts off every doubt", "internal/core/liveness/digest.go", [][2]string{
		{"if !t.Self().Stalled {", "if true {"}}},
	{"on a host, a member that ends keeps its support", "internal/core/liveness/links.go", [][2]string{
		{"\tl.SetWatches(nil)\n", ""}}},
	{"on a host, a silent peer is never given up", "internal/core/liveness/peer.go", [][2]string{
		{"if p.heard && t.now >= p.silentAt {", "if p.silentAt = t.now + time.Minute; false {"}}},
	{"on a host, a link is up although the peer is deaf",
		"internal/core/liveness/peer.go", [][2]string{
			{" && p.last.Hears == t.o.Run", ""}}},
	{"on a host, liveness ignores a hung disk", "internal/core/liveness/table.go", [][2]string{
		{"Stalled: stalled,", "Stalled: stalled && false,"}}},
	{"on a host, all groups wake at once", "internal/core/liveness/wake.go", [][2]string{
		{"n := min(w.batch, len(w.queue))", "n := len(w.queue)"}}},
	{"on a host, an earlier deadline keeps its place", "internal/engine/shard/shard.go", [][2]string{
		{"heap.Fix(h, t.position)", ""}}},
	{"on a host, a bad write joins the batch", "internal/engine/shard/batch.go", [][2]string{
		{"admitted := s.Admit(b.Writes, ", "admitted := s.Admit(nil, "}}},
	{"on a host, half a move replaces the log", "logmanager/shared_replay.go", [][2]string{
		{"s.move = move{}", "if s.move.group != nil {\n\t\ts.finishMove()\n\t}"}}},
	{"on a host, a removal is not written", "logmanager/shared_remove.go", [][2]string{
		{"if err := s.reserve(0, removeBytes(id, string(note))); err != nil {",
			"if err := error(nil); err != nil {"},
		{"s.buf = appendRemove(s.buf, id, string(note))\n\t\ts.open.records++", ""}}},
	{"on a host, quiet groups are never moved", "logmanager/shared_reclaim.go", [][2]string{
		{"if p.atHorizon || cost > p.room {", "if true || cost > p.room {"}}},
	{"on a host, an emptied member helps to found again", "internal/core/founding.go",
		[][2]string{{"return granted && !blank", "return granted || false && blank"}}},
}
