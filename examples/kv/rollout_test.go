//go:build unix

package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

// standIns are the programs that rollout.sh calls. The file "down" has a line for each check that a
// member will still fail.
var standIns = map[string]string{
	"kubectl": `case "$1 $2" in
		"get statefulset") echo shop ;;
		"get pods") echo kv-0 kv-1 kv-2 ;;
		"delete pod")
			if [ -s down ]; then echo "$3 as the second member"; else echo "$3"; fi >>stopped
			printf '\n\n' >down ;;
		esac`,
	"raftctl": `[ "$*" = "members --check" ] || kill $PPID
		echo "$RAFTCTL_ADDR" >addrs
		[ -s down ] || exit 0
		sed 1d down >rest; mv rest down; exit 1`,
	"sleep": `[ "$1" != 30 ] || echo >down # another member fails between two pods`,
}

func TestRolloutNeverStopsASecondMember(t *testing.T) {
	manifest, err := os.ReadFile("kubernetes.yaml")
	require.NoError(t, err)
	require.Contains(t, string(manifest), "\n  updateStrategy: {type: OnDelete}")

	dir := t.TempDir()
	for name, text := range standIns {
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte("#!/bin/sh\n"+text), 0o700))
	}
	require.NoError(t, os.WriteFile(filepath.Join(dir, "down"), []byte("\n\n\n"), 0o600))
	script, err := filepath.Abs("rollout.sh")
	require.NoError(t, err)
	rollout := exec.CommandContext(t.Context(), "sh", script)
	rollout.Dir, rollout.Env = dir, []string{"PATH=" + dir + ":" + os.Getenv("PATH")}
	out, err := rollout.CombinedOutput()
	require.NoError(t, err, string(out))

	stopped, _ := os.ReadFile(filepath.Join(dir, "stopped"))
	require.Equal(t, "kv-0\nkv-1\nkv-2\n", string(stopped))
	addrs, _ := os.ReadFile(filepath.Join(dir, "addrs"))
	require.Regexp(t, `^(,http://\S+/namespaces/shop/pods/kv-\d:8080/proxy/raft){3}\n$`, string(addrs))
}
