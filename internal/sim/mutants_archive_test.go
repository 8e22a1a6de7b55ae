package sim

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

const archiveDir = "internal/disk/logarchive/"

// archiveMutants are defects of the log's archive. The seeds of TestArchiveUnderFaults in package logmanager must find them.
var archiveMutants = []mutant{
	{"the archive ignores the free space", archiveDir + "archive.go", [][2]string{
		{"excess = max(excess, limits.MinFree-free())", "_ = free"}}},
	{"the archive drops a segment when its first entry expires", archiveDir + "archive.go", [][2]string{
		{"files[i].To.Before(since)", "files[i].From.Before(since)"}}},
	{"the archive's reach crosses a missing segment", archiveDir + "archive.go", [][2]string{
		{"a.index.lose(segment)", "_ = segment"}}},
	{"a restart forgets the archive's holes", archiveDir + "archive.go", [][2]string{
		{"return e.Segment >= firstLive", "return true"}}},
	{"a restart forgets to erase a group from the archive", archiveDir + "archive.go", [][2]string{
		{"return r.Segment >= firstLive", "return true"}}},
	{"the archive's reach ends at a gap", archiveDir + "reach.go", [][2]string{
		{"e.SkipTo == last || e.ID == last", "e.ID == last"}}},
	{"the archive's reach ends at a removed gap", archiveDir + "reach.go", [][2]string{
		{"e.SkipTo == last || e.ID == last", "e.SkipTo == last"}}},
	{"the archive leads from replaced entries to a snapshot", archiveDir + "history.go", [][2]string{
		{"runs[0].first <= id.Index && runs[0].term == id.Term", "runs[0].first <= id.Index"}}},
	{"a segment in the archive is recycled", "logmanager/segment_retired.go", [][2]string{
		{"!s.archive.Has(seg.number) && s.spares.reuse(seg)", "s.spares.reuse(seg)"}}},
}

// failArchive runs those seeds with the mutants that they must find.
func failArchive(t *testing.T, list []mutant) {
	list = slices.DeleteFunc(slices.Clone(list), func(m mutant) bool { return !m.isIn(archiveMutants) })
	programs := plant(t, "../../logmanager", list, "-test.run", "TestArchiveUnderFaults/seed=0")
	for _, m := range list {
		t.Run(m.name, func(t *testing.T) {
			out, _ := runPlanted(programs[m.name](t), m.name, "-test.run", "TestArchiveUnderFaults", "-test.failfast")
			require.Contains(t, out, "--- FAIL: TestArchiveUnderFaults")
		})
	}
}
