package sim

// pairScripted are defects that show only when two operations meet.
var pairScripted = []mutant{
	{"in a pair, a founder that has lost its disk keeps its own first state", "internal/core/founding.go", [][2]string{
		{"&& message.IsEmptyStart(*c.log.Snapshot())", "&& false"}}},
	{"in a pair, a founder that has lost its disk serves its first snapshot", "internal/member/first_index.go", [][2]string{
		{"if !f.genuine.Load() {", "if false {"}}},
	{"in a pair, a change of members repeats the marker of a skip", "internal/core/paper_membership.go", [][2]string{
		{"if next.SkipTo.Index <= c.log.Last().Index {", "if next.SkipTo == c.log.Last() {"}}},
	{"in a pair, a founder's empty database passes for the existing data", "internal/member/apply/durable.go", [][2]string{
		{"a.kept == a.ExistingData", "false"}}},
}
