package sim

// slownessScripted are defects in the handling of slow machines.
var slownessScripted = []mutant{
	{"a slow machine keeps the leadership", "internal/core/slow_machines.go", [][2]string{
		{"return holdsUp && ", "return false && holdsUp && "}}},
	{"a priority returns the leadership to a slow machine", "internal/core/slow_machines.go", [][2]string{
		{"(speed.IsSlow(theirs) && ", "(false && "}}},
	{"each leader passes for a slow machine in turn", "internal/core/slow_machines.go", [][2]string{
		{"s.succession.from = from", "s.succession.from = \"\""}}},
	{"a spike passes for a slow machine", "internal/core/speed/verdict.go", [][2]string{
		{"v.doubt >= patience:", "v.doubt > 0:"}}},
	{"a far member passes for a slow machine", "internal/core/speed/compare.go", [][2]string{
		{"max(best.Delay, own.Usual)", "best.Delay"}}},
}
