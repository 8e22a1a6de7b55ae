package sim

// emptyScripted are defects in how an empty member begins.
var emptyScripted = []mutant{
	{"an empty member gets the log although the leader has a snapshot", "replicator/snapshot.go", [][2]string{
		{"l.FirstToSend() || r.beginsWithSnapshot(l)", "l.FirstToSend()"}}},
	{"a member with only the initial peers does not count as empty", "replicator/snapshot.go", [][2]string{
		{"r.next <= firstData", "r.next < firstData"}}},
	{"an empty member gets the log while the leader saves for it", "replicator/snapshot.go", [][2]string{
		{"!r.install.getsLog", "!r.install.getsLog && !l.Log().Snapshot().Mark"}}},
	{"a new voter waits for the rate limit of snapshots", "replicator/snapshot.go", [][2]string{
		{"urgent = !r.install.hadUrgentSave", "urgent = r.install.hadUrgentSave"}}},
	{"only a typed group saves for a new voter despite the rate limit", "replicator/snapshot.go", [][2]string{
		{"(!l.SnapshotPolicy(r.ID).Voter || r.beginsWithSnapshot(l))", "r.beginsWithSnapshot(l)"}}},
	{"an empty member takes a witness's entries in place of the snapshot", "internal/core/witness_relay.go", [][2]string{
		{" && !c.awaitsFirstSnapshot()", ""}}},
	{"an empty member that only the witness reaches stays empty", "internal/core/empty_members.go", [][2]string{
		{" && !isCutOff", " && (isCutOff || true)"}}},
}
