package sim

// sessionMutants are defects in applying the commands of sessions once.
var sessionMutants = []mutant{
	{"a repeated command of a session is applied again",
		"internal/member/apply/sessions.go", [][2]string{
			{"i, found := s.find(c.Number)\n\tsum", "i, found := 0, false\n\tsum"}}},
	{"a snapshot lacks the sessions", "internal/member/apply/snapshot.go", [][2]string{
		{"a.bytes, a.sessions.pin()", "a.bytes, pinnedSessions{}"}}},
	{"the sessions of a snapshot are not restored", "internal/member/apply/snapshot.go", [][2]string{
		{"a.sessions = known", "_ = known"}}},
	{"a restored backup leaves the sessions as they are",
		"internal/member/apply/restore.go", [][2]string{
			{"a.sessions = known", "_ = known"}}},
	{"a result is forgotten although its command may be repeated", "internal/member/sessions.go",
		[][2]string{{"return n.last, n.answered, true", "return n.last, n.last - 1, true"}}},
	{"a command with a lost attempt is reported as ignored when its session expires",
		"internal/member/sessions.go", [][2]string{{"a.All && !a.maybe", "a.All"}}},
}

// sessionScripted are defects of pipelines, which the scenarios in scenario_sessions_test.go find.
var sessionScripted = []mutant{
	{"pipelines: the group applies a command behind a gap", "internal/member/apply/sessions.go", [][2]string{
		{"if !c.InOrder || c.Number <= s.answered", "if true || c.Number <= s.answered"}}},
	{"pipelines: the client does not ask for the order", "internal/member/pipeline.go", [][2]string{
		{"InOrder: number != p.first", "InOrder: false"}}},
	{"pipelines: the group trusts the client's answers after a restore", "internal/member/apply/sessions.go", [][2]string{
		{"|| s.has(c.Number-1) ||", "|| s.has(c.Number-1) || c.Answered == c.Number-1 ||"}}},
	{"pipelines: a command that is sent again is applied again", "internal/member/apply/sessions.go", [][2]string{
		{"\tcase found:\n", "\tcase found && !c.InOrder:\n"}}},
	{"pipelines: a refused command makes the group forget the last one", "internal/member/apply/sessions.go", [][2]string{
		{"refusal != nil {\n", "refusal != nil {\n\t\tt.settle(s, c.Number-1)\n"}}},
	{"pipelines: a command with a lost attempt is reported as not appended", "internal/member/pipeline.go", [][2]string{
		{"(c.isInFlight || c.tries.maybe)", "c.isInFlight"}}},
}
