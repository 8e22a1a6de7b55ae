package sim

// trialScripted are defects in the leader's trials of commands.
var trialScripted = []mutant{
	{"verdicts count although the log has grown", "internal/core/trials.go", [][2]string{
		{"if void || tried.After != c.log.Last() {", "if void {"}}},
	{"a tried command gets the time of its append", "internal/core/trials.go", [][2]string{
		{"r := entryBatch{time: t.entryTime}", "r := entryBatch{}"}}},
	{"a trial runs behind an uncommitted configuration", "internal/core/trials.go", [][2]string{
		{" || c.configuration().Index > commit", ""}}},
	{"a trial runs behind an uncommitted chunk of a backup", "internal/core/trials.go", [][2]string{
		{"return e.Kind == raft.EntryRestore }", "return false }"}}},
	{"verdicts are kept after a command that has passed is refused", "internal/core/trials.go", [][2]string{
		{"if refusal == nil && shifted {", "if false {"}}},
	{"a command that fails its trial is appended", "internal/core/trials.go", [][2]string{
		{"refusal = message.ErrFailsTrial", "v.Data = u.Data"}}},
	{"a deposed leader leaves its queued commands without an answer", "internal/core/trials.go", [][2]string{
		{"if u := &t.queue[i]; u.batch == nil {", "if u := &t.queue[i]; false {"}}},
	{"a trial skips the entries in flight", "internal/member/apply/command_trial.go", [][2]string{
		{"m.Replay(command)", "_ = command"}}},
	{"a trial goes on after a refused command of a session", "internal/member/apply/command_trial.go", [][2]string{
		{"} else if inSession {", "} else if false {"}}},
	{"a trial leaves its changes in the table of sessions", "internal/member/apply/command_trial.go", [][2]string{
		{"defer a.sessions.rollBack()", "defer func() { a.sessions.undo = sessionsUndo{} }()"}}},
}
