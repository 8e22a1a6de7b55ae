package sim

// These defects concern plain and durable state machines. Seed 1 of their histories has durable ones, and seed 2 has none.
func init() {
	const applier, full = "internal/member/apply/full_disk.go", "internal/engine/replica/state_full.go"
	const replay, waits, stops = "internal/member/apply/replay.go", "a full member waits", "a fault stops its member"
	for _, m := range []struct {
		name, file, from, to, checker, operation string
		seed                                     int
	}{
		{"a postponed batch stays in the sessions", applier, "a.sessions.rollBack()", "", "nothing is lost", "one disk is full", 1},
		{"every error is a full disk", applier, " && errors.Is(err, raft.ErrDiskFull)", "", stops, "a disk fails", 2},
		{"a repeated Restore reads on", applier, "a.Reread(s.Meta().Last, restore)", "restore(s)", stops, "a new disk is too small", 1},
		{"a full state leaves room in the log", full, "min(room, core.BarelyFull)", "max(room, core.BarelyFull)", waits, "one disk is full", 2},
		{"a state that waits counts as hung", full, "r.loaded.Add(1)", "", waits, "most disks are full", 1},
		{"old configurations are reported", replay, "a.at <= p.end {", "false {", "a restart changes nothing", "a rolling restart", 1},
		{"saved results are ignored", replay, "return s.answers[i].result", "return result{}", "a restart changes nothing", "a rolling restart", 1},
	} {
		name := "databases: " + m.name
		historyMutants = append(historyMutants, mutant{name, m.file, [][2]string{{m.from, m.to}}})
		caught[name], aimed[name] = catch{"databases", m.checker, m.seed}, m.operation
	}
}
