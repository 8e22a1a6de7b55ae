package deploy

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestBackupTimer(t *testing.T) {
	dir := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(dir, "raftctl"), nil, 0o755))
	args := []string{"verify", "--man=no"}
	for _, kind := range []string{".service", ".timer"} {
		text := strings.ReplaceAll(read(t, "deploy/jraft-backup@"+kind), "/usr/local/bin", dir)
		unit := filepath.Join(dir, "jraft-backup@queue"+kind)
		require.NoError(t, os.WriteFile(unit, []byte(text), 0o644))
		args = append(args, unit)
	}
	out, err := run(t, "systemd-analyze", args...)
	require.NoError(t, err, out)
	require.NotContains(t, out, "jraft-backup", "systemd only warns about a setting that it ignores")
}
