// Package keyspacetest runs examples/keyspace as real processes. The example's own tests import nothing internal, so that users
// can copy them.
package keyspacetest

import (
	"fmt"
	"maps"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/launch"
	"github.com/jraft-go/jraft/internal/test/slow"
)

// partBytes is the size of the parts in which the example imports records.
const partBytes = 256 << 10

func TestProcesses(t *testing.T) {
	slow.Test(t)
	bin := programs{launch.Build(t, "../../../../cmd/raftctl"), launch.Build(t, "../../examples/keyspace")}
	for name, test := range map[string]func(*testing.T, programs){
		"keys": testKeys, "listing": testListing, "restart": testRestartWithAnotherNumber,
		"race": testRaceOfTwoNumbers, "restore": testRestore, "import": testImport, "undo": testUndoAndMove,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, bin)
		})
	}
}

func testKeys(t *testing.T, bin programs) {
	s := newSite(t, bin).start(3).createGroups(3)
	for _, key := range []string{"a", "a/b", "ä ?&+", "a\x00", strings.Repeat("k", 1024)} {
		s.put(key, "first")
		s.put(key, "second")
		require.Equal(t, "second", s.get(key))
		require.Equal(t, []string{key}, s.page("", ""))
		require.Empty(t, s.page("", key))
		s.remove(key)
		s.expect(http.StatusNotFound, "GET", pathOf(key), "")
	}
	s.expect(http.StatusBadRequest, "PUT", pathOf("\xff"), `"v"`)
	s.expect(http.StatusBadRequest, "PUT", pathOf(strings.Repeat("k", 1025)), `"v"`)
	s.expect(http.StatusBadRequest, "PUT", pathOf("a"), "no JSON")
	require.Equal(t, "[]", s.expect(http.StatusOK, "GET", "/keys", ""))
}

func testListing(t *testing.T, bin programs) {
	s := newSite(t, bin).start(2).createGroups(2)
	// Each group gets more than a page.
	var keys []string
	for i := range 250 {
		keys = append(keys, fmt.Sprint("k", i))
		s.put(keys[i], "v")
	}
	slices.Sort(keys)
	s.put("j", "before the prefix")
	s.put("l", "after the prefix")
	require.Equal(t, keys[:100], s.page("k", ""))

	s.put("k", "behind the reader")
	s.put("kz", "ahead of the reader")
	s.remove(keys[99])
	s.remove(keys[100])

	require.Equal(t, keys[101:201], s.page("k", keys[99]))
	require.Equal(t, append(keys[201:], "kz"), s.page("k", keys[200]))
}

func testRestartWithAnotherNumber(t *testing.T, bin programs) {
	s := newSite(t, bin).start(2).createGroups(2)
	s.put("a", "kept")
	s.Kill()

	s.launch("keyspace", "--cluster", "keys-2", "--groups", "3")
	require.Error(t, s.Wait())
	require.Contains(t, s.Log(), "--cluster must end in the number of groups")
	require.EqualError(t, s.start(3).Wait(), "exit status 78")
	require.Contains(t, s.Log(), "keys-2")

	require.Equal(t, "kept", s.start(2).get("a"))
}

func testRaceOfTwoNumbers(t *testing.T, bin programs) {
	a, b, c := newSite(t, bin), newSite(t, bin), newSite(t, bin)
	seeds := "--seeds=" + a.addr + "," + b.addr + "," + c.addr
	a.start(2, seeds, "--id=a")
	b.start(2, seeds, "--id=b")
	c.start(3, seeds, "--id=c")

	c.AwaitLog("wrong cluster")
	out, err := c.tryRaftctl("bootstrap", "--timeout=1s")
	require.Error(t, err, out)

	c.Kill()
	c.dir = t.TempDir()
	c.start(2, seeds, "--id=c")
	a.raftctl("bootstrap")
	a.createGroups(2).put("a", "shared")
	require.Equal(t, "shared", b.get("a"))
	require.Equal(t, "shared", c.get("a"))
}

func testRestore(t *testing.T, bin programs) {
	backup, keys := filepath.Join(t.TempDir(), "backup"), []string{"a", "b", "c", "d", "e"}
	lost := newSite(t, bin).start(2).createGroups(2)
	for _, key := range keys {
		lost.put(key, "saved")
	}
	lost.raftctl("backup", backup)
	lost.Kill()

	// A cluster with another number refuses the backup. If it is forced, it serves no key from those groups.
	wrong := newSite(t, bin).start(1)
	wrong.awaitStatus("/raft/readyz")
	out, err := wrong.tryRaftctl("restore", backup, "--yes")
	require.Error(t, err)
	require.Contains(t, out, `a backup of cluster "keys-2"`)
	wrong.raftctl("restore", backup, "--from", "keys-2", "--hold=false", "--yes")
	wrong.expect(http.StatusServiceUnavailable, "GET", pathOf("a"), "")
	wrong.expect(http.StatusServiceUnavailable, "PUT", pathOf("a"), `"v"`)

	// A missing group is an error, and does not look empty.
	s := newSite(t, bin).start(2)
	s.awaitStatus("/raft/readyz")
	s.raftctl("restore", backup, "--group", "0-of-2", "--hold=false", "--yes")
	s.expect(http.StatusServiceUnavailable, "GET", "/keys", "")
	s.raftctl("restore", backup, "--hold=false", "--yes")
	require.Equal(t, keys, s.page("", ""))
	s.Kill()
	require.EqualError(t, s.start(3).Wait(), "exit status 78")
}

func testImport(t *testing.T, bin programs) {
	backup, old := filepath.Join(t.TempDir(), "backup"), newSite(t, bin)
	old.launch("single")
	old.AwaitLog("service: listening")
	values := map[string]string{"k2-large": strings.Repeat("x", 2*partBytes)}
	for i := range 30 {
		values[fmt.Sprint("k", i)] = fmt.Sprint(i, strings.Repeat("v", partBytes/10))
	}
	for key, value := range values {
		old.put(key, value)
	}
	old.raftctl("backup", backup)
	s := newSite(t, bin).start(3).createGroups(3)
	s.raftctl("restore", backup, "--from", "store/default", "--group", "import", "--hold", "--yes")

	// An import that has failed can be repeated.
	s.raftctl("delete-group", "2-of-3", "--yes")
	require.Contains(t, s.expect(http.StatusNotFound, "POST", "/import", ""), "2-of-3")
	s.createGroups(3)
	require.Equal(t, "31", s.expect(http.StatusOK, "POST", "/import", ""))
	require.Equal(t, slices.Sorted(maps.Keys(values)), s.page("", ""))
	for key, value := range values {
		require.True(t, s.get(key) == value, key)
	}

	// An import that has succeeded can't overwrite later writes.
	s.put("k1", "newer")
	s.expect(http.StatusNotFound, "POST", "/import", "")
	require.Equal(t, "newer", s.get("k1"))

	// The groups of a key space are imported in the same way, to change their number.
	s.raftctl("backup", backup+"-3")
	next := newSite(t, bin).start(2).createGroups(2)
	for i := range 3 {
		next.raftctl("restore", backup+"-3", "--from", fmt.Sprintf("keys-3/%d-of-3", i), "--group", "import", "--hold", "--yes")
		next.expect(http.StatusOK, "POST", "/import", "")
	}
	require.Equal(t, s.page("", ""), next.page("", ""))
	require.Equal(t, "newer", next.get("k1"))
}

// testUndoAndMove takes the manual's steps for all groups: a scheduled backup, both kinds of undo, and a change of their number.
func testUndoAndMove(t *testing.T, bin programs) {
	// The pauses keep a coarse clock from giving an entry the same time.
	now := func() string {
		time.Sleep(20 * time.Millisecond)
		defer time.Sleep(20 * time.Millisecond)
		return time.Now().Format(time.RFC3339Nano)
	}
	s, backups := newSite(t, bin).start(3).createGroups(3), t.TempDir()
	s.raftctl("backup", backups, "--keep", "48", "--verify-with", bin.keyspace)
	keys := []string{"a", "b", "c", "d", "e", "f", "g", "\ufffd\"\\"}
	for _, key := range keys {
		s.put(key, "old")
	}
	before := now()
	for _, key := range keys {
		s.remove(key)
	}
	after := now()
	s.put("a", "newer")
	s.Kill()

	earlier := filepath.Join(t.TempDir(), "before.backup")
	require.Contains(t, s.inspect("--help"), "Usage:")
	lost := s.inspect("state", s.dir, "--before", before, "--minus", after, "--base", backups)
	s.inspect("state", s.dir, "--before", before, "--base", backups, "--backup", earlier)
	s.start(3).awaitStatus("/raft/readyz")
	s.expect(http.StatusBadRequest, "POST", "/undelete", "no JSON")
	s.expect(http.StatusBadRequest, "POST", "/undelete", `{"group":"0-of-3","index":7,"command":"delete"}`)
	s.expect(http.StatusOK, "POST", "/undelete", lost)
	require.Equal(t, keys, s.page("", ""))
	require.Equal(t, "newer", s.get("a"))
	s.raftctl("restore", earlier, "--yes")
	require.Equal(t, "old", s.get("a"))

	next := newSite(t, bin).start(2).createGroups(2)
	next.raftctl("restore", earlier, "--from", "keys-3", "--hold", "--yes")
	require.Equal(t, "8", next.expect(http.StatusOK, "POST", "/import", ""))
	require.Equal(t, keys, next.page("", ""))
}
