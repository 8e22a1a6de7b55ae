package sim

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

const archiveDir = "internal/disk/logarchive/"

var archiveMutants = slices.Concat(budgetMutants, archivedLogMutants, joinedLogMutants)

// budgetMutants are defects of the rule that shares a disk. The seeds of TestBudgetUnderFaults must find them.
var budgetMutants = []mutant{
	{"the archive expects freed space to be reported at once", archiveDir + "budget.go", [][2]string{
		{"missing -= f.bytes", "_ = f"}}},
	{"the archive counts freed space twice", archiveDir + "budget.go", [][2]string{
		{"b.unreported[i].bytes -= reported", "_ = reported"}}},
	{"earlier states are evicted before older segments", archiveDir + "budget.go", [][2]string{
		{"len(states) > 0 && states[0].Time.Before(files[0].To)", "len(states) > 0"}}},
	{"a shortage drops the newest segment", archiveDir + "archive.go", [][2]string{
		{"if len(a.Files()) > 0 {", "if false {"}}},
}

// archivedLogMutants are defects of the log's archive. The seeds of TestArchiveUnderFaults in package logmanager must find them.
var archivedLogMutants = []mutant{
	{"the archive ignores the free space", archiveDir + "budget.go", [][2]string{
		{"max(l.MinFree-free, 0)", "min(free, 0)"}}},
	{"an expired segment is recycled in a quiet log", "logmanager/segment_seal.go", [][2]string{
		{"p.purged, m.size = upTo,", "_, m.size = upTo,"}}},
	{"the archive drops a segment when its first entry expires", archiveDir + "budget.go", [][2]string{
		{"files[i].To.Before(since)", "files[i].From.Before(since)"}}},
	{"the archive's reach crosses a missing segment", archiveDir + "archive.go", [][2]string{
		{"a.index.lose(f)", "_ = f"}}},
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

// joinedLogMutants are defects in joining the logs of several data directories. The seeds of
// TestJoinedLogReachesBackWithoutReplacedEntries must find them.
var joinedLogMutants = []mutant{
	{"the joined log matches entries by their index alone", "internal/disk/datadir/stopped_join.go", [][2]string{
		{"earlier.idAt(common.Index) == common", "earlier.idAt(common.Index).Term != 0"}}},
	{"the joined log ends like the longest log", "internal/disk/datadir/stopped_join.go", [][2]string{
		{"newest.Last.Less(s.Last)", "newest.Last.Index < s.Last.Index"}}},
}

// failArchive runs those seeds with the mutants that they must find.
func failArchive(t *testing.T, list []mutant) {
	failSeeded(t, list, budgetMutants, "../disk/logarchive", "TestBudgetUnderFaults")
	failSeeded(t, list, joinedLogMutants, "../disk/datadir", "TestJoinedLogReachesBackWithoutReplacedEntries")
	list = slices.DeleteFunc(slices.Clone(list), func(m mutant) bool { return !m.isIn(archivedLogMutants) })
	programs := plant(t, "../../logmanager", list, "-test.run", "TestArchiveUnderFaults/seed=0")
	for _, m := range list {
		t.Run(m.name, func(t *testing.T) {
			out, _ := runPlanted(programs[m.name](t), m.name, "-test.run", "TestArchiveUnderFaults", "-test.failfast")
			require.Contains(t, out, "--- FAIL: TestArchiveUnderFaults")
		})
	}
}
