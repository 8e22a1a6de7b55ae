package sim

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

const archiveFile = "internal/disk/logarchive/archive.go"

// archiveMutants are defects of the log's archive. The seeds of TestArchiveUnderFaults in package logmanager must find them.
var archiveMutants = []mutant{
	{"the archive ignores the free space", archiveFile, [][2]string{
		{"excess = max(excess, limits.MinFree-free)", "_ = free"}}},
	{"the archive drops a segment when its first entry expires", archiveFile, [][2]string{
		{"a.starts[1].Time.Before(limits.Since)", "a.starts[0].Time.Before(limits.Since)"}}},
	{"the archive begins inside a truncation", archiveFile, [][2]string{
		{"return s.Base > last", "return false"}}},
	{"the archive reaches across a missing segment", archiveFile, [][2]string{
		{"if f.Segment+1 != next {", "if f.Segment+1 > next {"}}},
	{"the archive reaches across an installed snapshot", archiveFile, [][2]string{
		{"a.starts = []Start{{Segment: segment, Base: last}}", "_ = segment"}}},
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
