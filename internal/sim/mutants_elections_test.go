package sim

// electionMutants are defects of the failure detector.
var electionMutants = []mutant{
	{"a leader is suspected between two heartbeats", "internal/core/fast_failover.go", [][2]string{
		{"max(d.suspicionTimeout, silentHeartbeats*d.pace.Interval)", "d.pace.Interval/2"}}},
}

// electionScripted are found by a scenario: they cost time or elections, which faults excuse.
var electionScripted = []mutant{
	{"a late vote does not count", "internal/core/figure2_election.go", [][2]string{
		{"c.resumeCampaign(from, b)", ""}}},
	{"silence raises no suspicion", "internal/core/hooks.go", [][2]string{
		{"heartbeat.Pace = c.pace(p)", ""}}},
	{"a suspicion ends the promise of a lease", "internal/core/lease_reads.go", [][2]string{
		{"if c.now >= p.until {", "if c.now >= p.until || c.detector.state == suspected {"}}},
	{"a new leader keeps a false alarm to itself", "internal/core/fast_failover.go", [][2]string{
		{"c.detector.lateness.at(c.now)", "0"}}},
	{"a late heartbeat teaches nothing", "internal/core/fast_failover.go", [][2]string{
		{"latenessMargin*max(", "0*max("}}},
	{"a reset is taken for a death", "internal/core/election_timer.go", [][2]string{
		{"c.detector.expectReconnect()", ""}}},
	{"rivals don't give way", "internal/core/fast_failover.go", [][2]string{
		{"c.giveWay(r.from)", ""}}},
	{"rivals that have given way campaign", "internal/core/figure2_election.go", [][2]string{
		{"if c.mayWinPreVote() {", "if true {"}}},
	{"a member that has given way hurries again", "internal/core/fast_failover.go", [][2]string{
		{"c.leaderless.gaveWay == 0 &&", ""}}},
	{"a better member holds back every pre-vote", "internal/core/fast_failover.go", [][2]string{
		{"!slices.Contains(c.leaderless.preempted, rival) &&", "!slices.Contains([]int{}, 0) &&"}}},
	{"bytes that move are no progress", "internal/core/blocked_leader.go", [][2]string{
		{"p != nil && c.commitAwaits(p) {", "p != nil && false {"}}},
	{"leadership is handed to a member that replays", "internal/core/priorities.go", [][2]string{
		{"return p.replies.replaying ||", "return false &&"}}},
}
