package sim

const lullFile = "internal/engine/snapshotter/lull.go"

// lullMutants let a save run at full speed while the log is still being written. The tests of package snapshotter must find them.
var lullMutants = []mutant{
	{"lull: a gap of the usual length counts", lullFile, [][2]string{{"2*slices.Max(l.gaps[:])", "2*slices.Min(l.gaps[:])"}}},
	{"lull: a delay of the writers counts", lullFile, [][2]string{{"sinceLastWrite >= minLull && ", ""}}},
	{"lull: a slow write counts", lullFile, [][2]string{{" && !l.isWriting()", ""}}},
}
