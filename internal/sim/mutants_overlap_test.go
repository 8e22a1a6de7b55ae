package sim

const hashFile = "internal/engine/snapshotter/overlap.go"

// hashMutants are defects of the hash that runs beside a save or an install. With each, a save would record a wrong
// SHA-256, and no other member could install that snapshot.
var hashMutants = []mutant{
	{"overlap: the sum does not wait for the queue", hashFile, [][2]string{
		{"h.awaitAtMost(0)\n\treturn h.Hash.Sum(b)", "return h.Hash.Sum(b)"}}},
	{"overlap: a write overtakes the queue", hashFile, [][2]string{
		{"h.awaitAtMost(0)\n\t\treturn h.Hash.Write(p)", "return h.Hash.Write(p)"}}},
}

// stepMutants are defects of the syncs in the middle of a large file.
var stepMutants = []mutant{
	{"overlap: a failed sync in the middle of a file is ignored", "snapshot/overlap.go", [][2]string{
		{"return file.SyncData()", "_ = file.SyncData()\n\treturn nil"}}},
}
