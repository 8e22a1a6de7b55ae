package sim

// commandMutants are defects in what waiting callers are told, and when.
var commandMutants = []mutant{
	{"the result of a command is not kept until its place is known", "internal/member/commands.go",
		[][2]string{{"w.Keep = c.unplaced.len() > 0", "w.Keep = false && c.unplaced.len() > 0"}}},
	{"a command of a lost term is reported as not appended",
		"internal/member/commands.go", [][2]string{
			{"one.Refused(raft.Unknown, raft.ErrLeadershipLost)",
				"one.Refused(raft.NotAppended, raft.ErrLeadershipLost)"}}},
	{"a command waits for an entry that is already applied", "internal/member/commands.go",
		[][2]string{{"case p.At.Index <= c.dispatched:", "case false:"}}},
	{"the apply queue drops late waiters", "internal/member/apply/work.go",
		[][2]string{{"append(w.Late, more.Late...)", "nil"}}},
	{"a read does not wait for its index", "internal/member/reads.go",
		[][2]string{{"r.Until = max(r.Until, ready.Index)", ""}}},
	{"a tenure begins before earlier terms are applied", "internal/member/tenure.go",
		[][2]string{{" && m.applied >= t.after", ""}}},
	{"time falls when a leader's clock is behind", "internal/member/apply/applier.go", [][2]string{
		{"if e.Time.Before(a.time) {", "if false {"}}},
}

// commandScripted are found by a scenario.
var commandScripted = []mutant{
	{"the batches of a removed member are forgotten",
		"internal/core/forward/receiver.go", [][2]string{
			{"r.past.add(m.id, m.starts)", ""}}},
	{"a command covered by an installed snapshot is reported as not appended",
		"internal/member/commands.go",
		[][2]string{{"one.Refused(raft.Unknown, covered)", "one.Refused(raft.NotAppended, covered)"}}},
	{"an installed snapshot does not move the applied index of waiting commands",
		"internal/member/commands.go", [][2]string{{"c.dispatched = last.Index", ""}}},
}
