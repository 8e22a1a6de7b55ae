package main

import (
	"encoding/json"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/cmd/raftctl/internal/cli"
	"github.com/jraft-go/jraft/internal/operate/adminjson"
	"github.com/jraft-go/jraft/internal/operate/remote"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/raft"
)

// listGroups returns the cluster's groups, as raftctl lists them.
func (s *site) listGroups() (list adminjson.ClusterGroups) {
	require.NoError(s.t, json.Unmarshal([]byte(ctl(s.t, 0, "groups", "--json")), &list))
	return list
}

// A recovery beside a working majority would drop that majority's newer writes.
func TestRecoverRefusesWhileTheClusterWorks(t *testing.T) {
	slow.Test(t)
	synctest.Test(t, func(t *testing.T) {
		s := virtualSite(t, "shop", 3, "n1", "n2", "n3", "n4")
		s.fill("a", "b")
		// The only process that raftctl has an address for gets no replica.
		ctl(t, 0, "drain", "n1", "--yes")
		group := s.listGroups().Groups[0].Group
		s.stops["n4"]()
		s.overwrite("a", "newer")

		dir := filepath.Join(s.top, "n4")
		for refusal, args := range map[string][]string{
			"runs, and has group": {dir},
			"no need to recover":  {dir, "--group", string(group)},
			"leads the group":     {filepath.Join(dir, "directory")},
		} {
			ctlUntil(t, cli.ExitFailed, refusal, append([]string{"dir", "recover"}, args...)...)
		}
	})
}

func TestMembersNamesAProcessThatARecoveryOfTheDirectoryLeftOut(t *testing.T) {
	slow.Test(t)
	synctest.Test(t, func(t *testing.T) {
		s := virtualSite(t, "shop", 3, "n1", "n2", "n3")
		notes := s.fill("a")
		for _, stop := range s.stops {
			stop()
		}
		t.Setenv(remote.AddrVariable, "")
		next := ctl(t, 0, "dir", "recover", filepath.Join(s.top, "n1", "directory"), "--yes")
		assert.NotContains(t, next, "raftctl add", "a cluster refuses that command")
		s.start(s.ids...)

		for _, id := range s.ids[1:] {
			ctlUntil(t, cli.ExitFailed, "\n"+string(id)+": the directory was recovered without this process", "members", "--check")
			s.stops[id]()
			require.NoError(t, os.RemoveAll(filepath.Join(s.top, string(id), "directory")))
			s.start(id)
		}
		ctlUntil(t, 0, "no problems found", "members", "--check", "--spare", "1")
		require.Equal(t, notes, s.notes())
	})
}

// The test follows the runbook. The drains wait for the restore, and the restore waits until the drains have begun.
func TestClusterHasLostAMajorityAndAWholeGroup(t *testing.T) {
	slow.Test(t)
	synctest.Test(t, func(t *testing.T) {
		s := virtualSite(t, "shop", 3, "n1", "n2", "n3", "n4")
		s.fill()
		ctl(t, 0, "drain", "n1", "--yes")
		ctl(t, 0, "create-group", "lost")
		s.write("lost", "saved")
		file := filepath.Join(t.TempDir(), "backup")
		ctl(t, 0, "backup", file)
		ctl(t, 0, "undrain", "n1")
		for _, stop := range s.stops {
			stop()
		}
		t.Setenv(remote.AddrVariable, "")
		ctl(t, 0, "dir", "recover", filepath.Join(s.top, "n1", "directory"), "--yes")
		s.ids = []raft.PeerID{"n1", "n5", "n6"}
		s.start(s.ids...)
		ctlUntil(t, 0, "n6", "members")

		for _, id := range []string{"n2", "n3", "n4"} {
			ctlUntil(t, cli.ExitUnknown, "is marked as drained, but is not empty", "drain", id, "--retire", "--yes", "--timeout", "30s")
		}
		require.Contains(t, ctl(t, 0, "groups", "--state", "unavailable"), "\nlost ")
		ctl(t, 0, "restore", file, "--group", "lost", "--hold=false", "--yes")
		ctlUntil(t, 0, "1 ok", "members", "--check", "--spare", "1")
		require.Equal(t, map[string]string{"lost": "saved"}, s.notes())
	})
}

func TestDirVerifyCoversTheDirectoryGroup(t *testing.T) {
	slow.Test(t)
	synctest.Test(t, func(t *testing.T) {
		s := virtualSite(t, "shop", 1, "n1")
		s.fill("damaged", "later")
		s.stops["n1"]()
		dir := filepath.Join(s.top, "n1")
		require.Contains(t, ctl(t, 0, "dir", "verify", dir), "none found")

		flip(t, filepath.Join(dir, "directory", "log", "*.seg"), "damaged")
		require.Contains(t, ctl(t, cli.ExitDamage, "dir", "verify", dir), "move "+filepath.Join(dir, "directory")+" away")
	})
}
