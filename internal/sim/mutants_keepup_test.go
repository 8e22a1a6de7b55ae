package sim

// keepUpMutants are defects of the rule that says whether a member keeps up, and of its callers. The tables in
// service/keeps_up_test.go must find them.
var keepUpMutants = []mutant{
	{"keeping up: the member's own log caps the commit index", "internal/core/keeping_up.go", [][2]string{
		{"max(c.announcedCommit(), c.fresh.Index)", "c.log.Commit()"}}},
	{"keeping up: a sleeping follower needs heartbeats", "internal/core/keeping_up.go", [][2]string{
		{"isLive = term == c.term()", "isLive = term == 0"}}},
	{"keeping up: an idle leader needs heartbeats until every follower sleeps", "internal/core/keeping_up.go", [][2]string{
		{"(l.sleep.offered != 0 && c.liveQuorum())", "l.sleep.asleep"}}},
	{"keeping up: a busy member must draw level", "internal/member/staleness.go", [][2]string{
		{"return s.unapplied[i].after, s.latest.Index", "return 0, s.latest.Index"}}},
	{"keeping up: an old commit index stays current", "internal/member/staleness.go", [][2]string{
		{"if s.isLive {\n\t\treturn max(", "if true {\n\t\treturn max("}}},
	{"keeping up: a member never asks its leader", "internal/engine/replica/keeps_up.go", [][2]string{
		{"!errors.Is(err, raft.ErrNoLeader) {", "true || !errors.Is(err, raft.ErrNoLeader) {"}}},
	{"keeping up: a Host counts every member", "internal/engine/replica/keeps_up.go", [][2]string{
		{"r != nil && r.CheckKeepsUp(r.MaxLag()) == nil", "r != nil"}}},
	{"keeping up: a Host ignores its hung disk", "internal/engine/replica/keeps_up.go", [][2]string{
		{"!h.liveness.table.Self().Stalled && ", ""}}},
	{"keeping up: readiness does not ask", "admin/status.go", [][2]string{
		{"maxLag, readyTime); err != nil {", "maxLag, readyTime); false {"}}},
	{"keeping up: the header does not ask", "service/readiness.go", [][2]string{
		{"lagging.Store(!keepsUp(ctx, b))", "lagging.Store(false)"}}},
	{"keeping up: a watch asks only in silence", "typed/query.go", [][2]string{
		{"return r.machine.awaitKeepsUp(ctx)", "return nil"}}},
	{"keeping up: a feed does not ask", "typed/feed_poll.go", [][2]string{{"err = a.awaitKeepsUp(ctx)", ""}}},
	{"keeping up: a routed watch does not ask", "cluster/route_watch.go", [][2]string{
		{"if !handle.Open(n).KeepsUp() {", "if false {"}}},
	{"keeping up: the routing does not ask", "cluster/route.go", [][2]string{{"|| handle.Open(n).KeepsUp()", "|| true"}}},
	{"keeping up: a cluster's readiness does not ask", "cluster/internal/repair/probe.go", [][2]string{
		{"!handle.Open(n).KeepsUp() &&", "false && !handle.Open(n).KeepsUp() &&"}}},
	{"keeping up: a replica that merely lags makes its process unready", "cluster/internal/repair/probe.go", [][2]string{
		{" && m.isStuck(n, laggards)", ""}}},
}

// fullStartMutants are defects of a start on a full disk, which service/full_start_test.go must find.
var fullStartMutants = []mutant{
	{"a cluster gives up its member of the directory on a full disk", "cluster/directory.go", [][2]string{
		{"AwaitsRoom = true", "AwaitsRoom = false"}}},
}
