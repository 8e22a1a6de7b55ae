package main

import (
	"os/exec"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/cmd/raftctl/internal/cli"
	"github.com/jraft-go/jraft/internal/test/slow"
)

func TestBackupOfHostsThatWasUnpacked(t *testing.T) {
	slow.Test(t)
	t.Chdir(t.TempDir())
	old := threeHosts(t, "old")
	serveHosts(t, old)
	ctlUntil(t, 0, "done", "backup", "all.tar")
	old.Stop("n1", "n2", "n3")
	const script = "mkdir x; cd x; tar -xf ../all.tar; tar -czf ../again.tgz *"
	if out, err := exec.Command("sh", "-ec", script).CombinedOutput(); err != nil {
		t.Skipf("it needs sh and tar: %v: %s", err, out)
	}

	c := threeHosts(t, "new")
	serveHosts(t, c)
	states := func() string { return c.State("n3", "..") + c.State("n3", "A") + c.State("n3", "a") }
	require.Contains(t, ctl(t, cli.ExitFailed, "restore", "."), "a directory without groups.json")
	ctlUntil(t, 0, "Restored 1 group", "restore", "x", "--group", "a", "--yes")
	require.Equal(t, "new ..new Aold a", states())
	ctlUntil(t, 0, "Restored 3 groups", "restore", "again.tgz", "--yes")
	require.Equal(t, "old ..old Aold a", states())
}
