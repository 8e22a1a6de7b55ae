package processes

import (
	"bytes"
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/operate/adminjson"
	"github.com/jraft-go/jraft/internal/test/launch"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/internal/vfs"
	"github.com/jraft-go/jraft/raft"
)

// The default is just enough to compact the first segment of the log.
var recoveryWrites = flag.Int("writes", 14_000, "the number of writes between the backup and the deletion")

func startNotes(t *testing.T, newDisk func() string, states ...string) *group {
	g := &group{t: t, env: []string{notesVariable + "=1"}, flags: []string{fmt.Sprint("--voters=", len(states))}}
	g.bootstrap(newDisk, states)
	return g
}

// writeNotes sends one command for each note.
func (g *group) writeNotes(from, before int) {
	const atOnce = 500
	leader := g.leader()
	for ; from < before; from += atOnce {
		g.await("notes are written", "POST", leader.url(fmt.Sprintf("/notes/%d/%d", from, min(from+atOnce, before))), nil)
	}
}

// takeSnapshots stands for the ten minutes after which each member takes a snapshot.
func (g *group) takeSnapshots() {
	g.awaitReady()
	for _, m := range g.members {
		g.await("a snapshot is taken", "POST", m.url("/raft/snapshot"), nil)
	}
}

func (g *group) awaitCompaction(m *member) {
	launch.Await(g.t, "the first segment has left the live log", func() error {
		if _, err := os.Stat(filepath.Join(m.dir, "log", "log-00000001.seg")); err == nil {
			return os.ErrExist
		}
		return nil
	})
}

func (g *group) backUp(m *member) (path string) {
	var backup []byte
	g.await("a backup is taken", "POST", m.url("/raft/backup"), &backup)
	path = filepath.Join(g.t.TempDir(), "backup")
	require.NoError(g.t, os.WriteFile(path, backup, 0o600))
	return path
}

// countPrinted returns the number of notes in the output of "inspect state", all of which must be intact.
func countPrinted(t *testing.T, printed []byte) int {
	var state struct{ Notes map[int]note }
	require.NoError(t, json.Unmarshal(printed, &state))
	for number, n := range state.Notes {
		require.Equal(t, noteOf(number), n)
	}
	return len(state.Notes)
}

func skipIfDiskIsTight(t *testing.T) {
	if free, err := vfs.OS().Free(t.TempDir()); err == nil && free < 4<<30 {
		t.Skip("needs 4 GiB of free space, because members keep nothing for a recovery on a tight disk")
	}
}

func TestDeletionIsUndoneWithTheLastBackup(t *testing.T) {
	slow.Test(t)
	skipIfDiskIsTight(t)
	g := startNotes(t, t.TempDir, "memory", "disk", "memory")
	const early = 100
	g.writeNotes(0, early)
	// The members from which the state is recovered know nothing of this backup.
	base, backedUpAt := g.backUp(g.members[2]), time.Now()
	g.writeNotes(early, early+*recoveryWrites)
	var mistake raft.Index
	g.await("everything is deleted", "DELETE", g.members[0].url("/notes"), &mistake)
	for i := range 3 {
		g.writeNotes(i, i+1)
		g.takeSnapshots()
	}

	var recovered []byte
	for _, m := range g.members[:2] {
		g.backUp(m)
		g.awaitCompaction(m)
		var status adminjson.Status
		g.await("the member reports", "GET", m.url("/raft/status"), &status)
		require.WithinRange(t, status.EarliestEntry, backedUpAt.Add(-time.Hour), backedUpAt)
		require.Equal(t, m.state == "disk", status.Store != nil)
		g.kill(m)
		recovered = g.inspect(nil, "state", m.dir, "--before", fmt.Sprint(mistake), "--base", base, "--backup", "-")
		require.Equal(t, early+*recoveryWrites, countPrinted(t, g.inspect(bytes.NewReader(recovered), "state", "-")))
		g.start(m)
		g.awaitReady()
	}

	launch.Await(t, "the earlier state is restored", func() error {
		return call(t.Context(), "POST", g.members[0].url("/raft/restore"), bytes.NewReader(recovered), nil)
	})
	for _, m := range g.members {
		var count int
		g.await("the notes are counted", "GET", m.url("/totals"), &count)
		require.Equal(t, early+*recoveryWrites, count)
	}
}

// agedNotes is the number of notes after startAgedMember.
const agedNotes = 13_000

// startAgedMember returns a sole member on disk whose log no longer reaches back to the empty state.
func startAgedMember(t *testing.T) (*group, *member) {
	g := startNotes(t, t.TempDir, "disk")
	m := g.members[0]
	g.writeNotes(0, agedNotes-1)
	g.takeSnapshots()
	g.awaitCompaction(m)
	g.kill(m)
	archived, err := filepath.Glob(filepath.Join(m.dir, "log", "archive-*"))
	require.NoError(t, err)
	for _, name := range archived {
		require.NoError(t, os.Remove(name))
	}
	g.start(m)
	g.writeNotes(agedNotes-1, agedNotes)
	return g, m
}

func TestDeletionOnDiskIsUndoneWithoutABackup(t *testing.T) {
	slow.Test(t)
	skipIfDiskIsTight(t)
	g, m := startAgedMember(t)
	var mistake raft.Index
	g.await("everything is deleted", "DELETE", m.url("/notes"), &mistake)
	g.takeSnapshots()
	var status adminjson.Status
	g.await("the member reports", "GET", m.url("/raft/status"), &status)
	require.True(t, status.EarliestState.After(status.EarliestEntry))
	g.kill(m)

	require.Equal(t, agedNotes, countPrinted(t, g.inspect(nil, "state", m.dir, "--before", fmt.Sprint(mistake))))
	earliest := status.EarliestState.Add(1).Format(time.RFC3339Nano)
	require.Equal(t, agedNotes-1, countPrinted(t, g.inspect(nil, "state", m.dir, "--before", earliest)))
}

func TestDamageIsFoundByAComparisonAndSoundRecordsAreExported(t *testing.T) {
	slow.Test(t)
	g, m := startAgedMember(t)
	g.takeSnapshots()

	damageLargestTable(t, filepath.Join(m.dir, "typed-state"), false)
	require.Error(t, g.call("POST", m.url("/raft/verify"), nil))
	m.AwaitLog("the state on disk has failed")
	m.Kill()
	g.start(m)
	m.AwaitLog("the state on disk is damaged")
	m.Kill()

	backup, stderr, err := g.inspectDamaged(m, "--backup", "-")
	require.NoError(t, err, stderr)
	require.Contains(t, stderr, "is damaged")
	require.Equal(t, agedNotes, countPrinted(t, g.inspect(bytes.NewReader(backup), "state", "-")))

	damageLargestTable(t, filepath.Join(m.dir, "typed-state.damaged"), true)
	_, _, err = g.inspectDamaged(m, "--backup", "-")
	require.Error(t, err, "a backup must never lack records")
	printed, stderr, err := g.inspectDamaged(m)
	require.Error(t, err)
	require.Contains(t, stderr, "the output has only the sound records (gaps: 1)")
	require.InDelta(t, agedNotes-10, countPrinted(t, printed), 9, "the notes of one block are missing")
}

func TestInspectOutlastsMissingFiles(t *testing.T) {
	slow.Test(t)
	skipIfDiskIsTight(t)
	g, m := startAgedMember(t)
	g.takeSnapshots()
	g.kill(m)
	dir := filepath.Join(m.dir, "typed-state")
	hide := func(paths ...string) (restore func()) {
		for _, path := range paths {
			require.NoError(t, os.Rename(path, path+"-hidden"))
		}
		return func() {
			for _, path := range paths {
				require.NoError(t, os.Rename(path+"-hidden", path))
			}
		}
	}
	requireCompleteBackup := func() {
		t.Helper()
		backup, stderr, err := g.inspectDamaged(m, "--backup", "-")
		require.NoError(t, err, stderr)
		require.Contains(t, stderr, "warning")
		require.Equal(t, agedNotes, countPrinted(t, g.inspect(bytes.NewReader(backup), "state", "-")))
	}
	manifests, err := filepath.Glob(filepath.Join(dir, "MANIFEST-*"))
	require.NoError(t, err)
	notes, _ := largestTable(t, dir, true)
	index, _ := largestTable(t, dir, false)

	// An earlier state has its own links to the files.
	for _, paths := range [][]string{manifests, {notes}} {
		restore := hide(paths...)
		requireCompleteBackup()
		restore()
	}

	hide(dir+".earlier", index)
	requireCompleteBackup()

	hide(notes)
	printed, stderr, err := g.inspectDamaged(m)
	require.Error(t, err)
	require.Contains(t, stderr, "the output has only the sound records")
	require.Less(t, countPrinted(t, printed), agedNotes)
}

func (g *group) inspectDamaged(m *member, args ...string) (stdout []byte, stderr string, err error) {
	var text strings.Builder
	cmd := program(g.env, append([]string{"inspect", "state", m.dir}, args...)...)
	cmd.Stderr = &text
	stdout, err = cmd.Output()
	return stdout, text.String(), err
}

// largestTable returns the largest table of the notes, or that of their index.
func largestTable(t *testing.T, dir string, ofNotes bool) (path string, largest []byte) {
	tables, err := filepath.Glob(filepath.Join(dir, "*.sst"))
	require.NoError(t, err)
	for _, table := range tables {
		content, _ := os.ReadFile(table) // a compaction may have removed the table
		if bytes.Contains(content, []byte("text ")) == ofNotes && len(content) > len(largest) {
			path, largest = table, content
		}
	}
	return path, largest
}

// damageLargestTable flips a bit in the result of largestTable.
func damageLargestTable(t *testing.T, dir string, ofNotes bool) {
	path, largest := largestTable(t, dir, ofNotes)
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	require.NoError(t, err)
	defer f.Close()
	at := len(largest) / 3
	_, err = f.WriteAt([]byte{largest[at] ^ 1}, int64(at))
	require.NoError(t, err)
}
