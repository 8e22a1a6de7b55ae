package sim

// emptyScripted are defects in how an empty member begins.
var emptyScripted = []mutant{
	{"an empty member gets the log although the leader has a snapshot", "internal/core/figure2_replication.go", [][2]string{
		{" || c.beginsWithSnapshot(p) {", " {"}}},
	{"a member with only the initial peers does not count as empty", "internal/core/empty_members.go", [][2]string{
		{"p.Next > firstPeersOnly.Index+1", "p.Next > firstPeersOnly.Index"}}},
	{"an empty member gets the log while the leader saves for it", "internal/core/empty_members.go", [][2]string{
		{"!p.catchUp.getsLog", "!p.catchUp.getsLog && !c.log.Snapshot().Mark"}}},
	{"a new voter waits for the rate limit of snapshots", "internal/core/catch_up.go", [][2]string{
		{"isUrgent && !k.hadFirstSave", "isUrgent && k.hadFirstSave"}}},
	{"only a typed group saves for a new voter despite the rate limit", "internal/core/catch_up.go", [][2]string{
		{"!c.configuration().IsVoter(p.ID) || c.beginsWithSnapshot(p)", "c.beginsWithSnapshot(p)"}}},
	{"an empty member takes a witness's entries in place of the snapshot", "internal/core/witness_relay.go", [][2]string{
		{" && !c.awaitsFirstSnapshot()", ""}}},
	{"an empty member that only the witness reaches stays empty", "internal/core/empty_members.go", [][2]string{
		{" && !isCutOff", " && (isCutOff || true)"}}},
}
