package sim

// healthMutants are defects of the verdict on health, and of the time of entries.
var healthMutants = []mutant{
	{"a member that stores entries is healthy, whatever it applies", "internal/core/observe/observe.go", [][2]string{
		{"f.apply.note(now, applied,", "f.apply.note(now, log.Commit,"}}},
	{"the streams of an idle group look broken", "internal/core/status.go", [][2]string{
		{"c.send(c.leader, &message.Propose{})", ""}}},
	{"a leader trusts its own clock", "internal/core/clock/group.go", [][2]string{
		{"at = a.agreed\n", "_ = a.agreed\n"}}},
	{"votes don't tell the time", "internal/core/wall_clock.go", [][2]string{
		{"if c.leading == nil && c.configuration().IsVoter(m.From) {", "if false {"}}},
	{"time stands still until the clocks have caught up",
		"internal/core/clock/group.go", [][2]string{
			{"at = earliest\n", "_ = earliest\n"}}},
}

// healthScripted are found by a scenario: in random seeds a majority works while faults last.
var healthScripted = []mutant{
	{"a group with a leader can commit", "internal/operate/health/health.go", [][2]string{
		{`why := j.whyNoCommit(); why != ""`, `why := j.whyNoCommit(); false`}}},
	{"heartbeats count for the stream of entries", "internal/core/observe/observe.go", [][2]string{
		{"if f.log.begun && match > max(f.log.index, f.bypassed) {", "if true {"}}},
}
