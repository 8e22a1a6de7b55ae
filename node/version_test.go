package node_test

import (
	"encoding/binary"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

// contents returns the files below a directory, except the segment that is prepared ahead of time:
// it is empty, and an unfinished one is deleted at each start.
func contents(t *testing.T, dir string) map[string]string {
	all := map[string]string{}
	require.NoError(t, filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() || filepath.Ext(path) == ".new" {
			return err
		}
		b, err := os.ReadFile(path)
		all[path] = string(b)
		return err
	}))
	return all
}

// TestDirectoryOfANewerVersion: a member does not start if its log or a snapshot was written by a
// newer version, and changes neither.
func TestDirectoryOfANewerVersion(t *testing.T) {
	c := newCluster(t, 1, snapshotsOnRequest)
	c.write(c.leader(), 0, 3)
	c.snapshot(c.leader())
	c.stop("n1")
	for pattern, reseal := range map[string]func(b []byte){
		"log/*.seg": func(b []byte) { binary.LittleEndian.PutUint32(b[12:], raft.Checksum(b[:12])) },
		"snapshot/snap-*/manifest": func(b []byte) {
			end := len(b) - 4
			binary.LittleEndian.PutUint32(b[end:], raft.Checksum(b[:end]))
		},
	} {
		names, err := filepath.Glob(filepath.Join(c.dirs["n1"], pattern))
		require.NoError(t, err)
		require.NotEmpty(t, names)
		old, err := os.ReadFile(names[0])
		require.NoError(t, err)
		b := append([]byte(nil), old...)
		binary.LittleEndian.PutUint32(b[8:], 2)
		reseal(b)
		require.NoError(t, os.WriteFile(names[0], b, 0o600))
		before := contents(t, c.dirs["n1"])
		_, err = node.Start(c.options("n1"))
		require.ErrorContains(t, err, filepath.Base(names[0]))
		require.Regexp(t, `version.* 2, this program reads .* 1: run the newer program`, err.Error())
		require.ErrorIs(t, err, raft.ErrFormat)
		require.NotErrorIs(t, err, raft.ErrCorrupt)
		after := contents(t, c.dirs["n1"])
		require.ElementsMatch(t, slices.Collect(maps.Keys(before)), slices.Collect(maps.Keys(after)))
		for name := range after {
			require.True(t, before[name] == after[name], name) // not Equal, which would print whole segments
		}
		require.NoError(t, os.WriteFile(names[0], old, 0o600))
	}
	c.start("n1")
	require.Len(t, c.converge(), 3)
}
