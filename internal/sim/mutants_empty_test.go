package sim

// emptyScripted are defects in how an empty member begins.
var emptyScripted = []mutant{
	{"an empty member gets the log although the leader has a snapshot", "replicator/replicator.go", [][2]string{
		{"m.FirstToSend() || r.beginsWithSnapshot(m)", "m.FirstToSend()"}}},
	{"a member with only the initial peers does not count as empty", "replicator/empty_followers.go", [][2]string{
		{"r.next <= firstData", "r.next < firstData"}}},
	{"an empty member gets the log while the leader saves for it", "replicator/empty_followers.go", [][2]string{
		{"!r.install.getsLog", "!r.install.getsLog && !m.Log().Snapshot().Mark"}}},
	{"a new voter waits for the rate limit of snapshots", "replicator/snapshot.go", [][2]string{
		{"urgent = !r.install.hadUrgentSave", "urgent = r.install.hadUrgentSave"}}},
	{"only a typed group saves for a new voter despite the rate limit", "replicator/snapshot.go", [][2]string{
		{"(!m.IsVoter(r.ID) || r.beginsWithSnapshot(m))", "r.beginsWithSnapshot(m)"}}},
	{"an empty member takes a witness's entries in place of the snapshot", "internal/core/witness_relay.go", [][2]string{
		{" && !c.awaitsFirstSnapshot()", ""}}},
	{"an empty member that only the witness reaches stays empty", "internal/core/empty_members.go", [][2]string{
		{" && !isCutOff", " && (isCutOff || true)"}}},
}
