package sim

// turnMutants are defects in the work that a steady member saves.
var turnMutants = []mutant{
	{"a turn ends while committed entries wait", "internal/core/fast_paths.go",
		[][2]string{{" || c.log.Dispatched() < c.log.Commit() {", " {"}}},
	{"an announcement sleeps through the progress that it waits for", "internal/core/fast_paths.go",
		[][2]string{{"l != nil && l.announce.commit != 0 {", "l != nil && false {"}}},
}
