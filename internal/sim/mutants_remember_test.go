package sim

const commitHintFile = "internal/core/commit_hint.go"

// rememberScripted are defects of the remembered commit index. A scenario finds each at once.
var rememberScripted = []mutant{
	{"a remembered commit index is used without its entry's term", commitHintFile, [][2]string{
		{"term != h.Entry.Term {", "term == 0 {"}}},
	{"a remembered commit index covers uncommitted entries", commitHintFile, [][2]string{
		{"last = c.log.Commit()", "last = c.log.Durable()"}}},
	{"a remembered commit index is lost with the end of the log", commitHintFile, [][2]string{
		{"min(h.Entry.Index, c.log.Last().Index)", "h.Entry.Index"}}},
}
