package compat

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

// TestLongArchiveStored recovers a moment from each release's golden archive of a log, with and without a backup as the
// base. It starts no member, because that would remove the archive once the golden files are 35 days old.
func TestLongArchiveStored(t *testing.T) {
	long(t)
	if r := release(*record); r != "" {
		pack(t, writeArchive(t, r.source(t).typedVersion(t, "old", diskFiles...)), r.create(t, "archive.tar.gz"))
	}
	current := checkout(t).typedVersion(t, "new", diskFiles...)
	eachRelease(t, "archive.tar.gz", func(t *testing.T, r release) {
		dir := unpack(t, r.file("archive.tar.gz"))
		output(t, dir, current.raftctl, "dir", "verify", "member")
		third, err := os.ReadFile(filepath.Join(dir, "third-increment"))
		require.NoError(t, err)
		for _, base := range [][]string{nil, {"--base", "backup"}} {
			args := append([]string{"inspect", "state", "member", "--before", string(third)}, base...)
			var state struct{ Increments int }
			require.NoError(t, json.Unmarshal([]byte(output(t, dir, current.service, args...)), &state))
			require.Equal(t, 2, state.Increments, "%v", args)
		}
	})
}

// writeArchive returns a directory with a sole member on disk whose three increments are only in its archive, a backup
// from after the first increment, and the index of the third.
func writeArchive(t *testing.T, v version) string {
	dir := t.TempDir()
	m := membersOf("", newProcesses(t, 3)...)[0]
	m.args = append(m.args, "--peers", m.id+"="+m.addr, "--dir", filepath.Join(dir, "member"), "--default-snapshots")
	m.start(v)
	var count, index string
	for i := range 3 {
		eventually(t, "an increment", func() error {
			text, err := m.call("POST", fmt.Sprint("/counters/c?session=s&number=", i))
			if err == nil {
				_, err = fmt.Sscan(text, &count, &index)
			}
			return err
		})
		if i == 0 {
			m.operate(v, "backup", filepath.Join(dir, "backup"))
		}
	}
	require.NoError(t, os.WriteFile(filepath.Join(dir, "third-increment"), []byte(index), 0o600))

	first := filepath.Join(dir, "member", "log", "log-00000001.seg")
	require.FileExists(t, first)
	eventually(t, "the first segment leaves the log", func() error {
		if _, err := os.Stat(first); err != nil {
			return nil
		}
		_, err := m.call("POST", "/fill")
		m.operate(v, "snapshot")
		return fmt.Errorf("it is still there; the error of the last writes is %v", err)
	})
	m.shutDown()
	return dir
}
