package logmanager_test

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/vfs"
	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/raft"
)

// goldenLife returns a closed log with every kind of record but that of a lost group.
func goldenLife(t *testing.T) *sharedLife {
	l := newSharedLife(t, segmentsOf(2048))
	l.write(l.next("quiet", 300, 300, 300), l.next("gone", 10), l.next("back", 10))
	l.remove("gone", "a note")
	l.churn(10, 1000)
	l.reclaim()
	l.remove("back", "")
	l.write(l.next("back", 20), logmanager.Write{Group: "busy", Reset: raft.LogID{Term: 1, Index: 99}})
	for _, batch := range goldenCalls()[:4] {
		l.write(batch...)
	}
	require.NoError(t, l.Close())
	return l
}

func (l *sharedLife) segmentNames() []string {
	names, err := l.files.List("log")
	require.NoError(l.t, err)
	return slices.DeleteFunc(names, func(name string) bool { return filepath.Ext(name) != ".seg" })
}

// openGolden replaces the log with a golden one, and returns the directory of its copy. Golden
// files that don't exist yet are made from the log.
func (l *sharedLife) openGolden(golden string) (dir string) {
	if *update && os.Mkdir(golden, 0o755) == nil {
		for _, name := range l.segmentNames() {
			f, err := l.files.Open("log/" + name)
			require.NoError(l.t, err)
			data := make([]byte, 1<<16)
			n, _ := f.ReadAt(data, 0)
			require.NoError(l.t, os.WriteFile(filepath.Join(golden, name), data[:n], 0o644))
		}
	}
	dir = l.t.TempDir()
	err := os.CopyFS(dir, os.DirFS(golden))
	require.NoError(l.t, err)
	require.True(l.t, logmanager.IsShared(dir))
	l.Shared, err = logmanager.OpenShared(vfs.OS(), dir, l.options)
	require.NoError(l.t, err)
	return dir
}

func scanned(t *testing.T, dir string) (records []string) {
	require.NoError(t, logmanager.Scan(dir, func(r *logmanager.Record) error {
		records = append(records, string(r.Kind)+" "+string(r.Group))
		return nil
	}))
	return records
}

func TestGoldenShared(t *testing.T) {
	l := goldenLife(t)
	dir := l.openGolden("testdata/v2")
	l.write(l.next("quiet", 10))
	l.check()
	require.NoError(t, l.Close())
	require.Subset(t, scanned(t, dir), []string{
		"state quiet", "remove gone", "move quiet", "remove back", "group back", "reset busy",
		"truncate orders", "hard state users", "entry orders", "close ",
	})
	require.False(t, logmanager.IsShared("testdata/v1"))
}

func TestGoldenLostGroup(t *testing.T) {
	l := newSharedLife(t, segmentsOf(2048))
	l.write(l.next("hit", 10))
	l.churn(1, 1000)
	l.damage("<hit 1>")
	delete(l.model.groups, "hit")
	require.NoError(t, l.restart())
	l.churn(1, 1000)
	l.reclaim()
	dir := l.openGolden("testdata/v2-lost")
	l.check()
	require.NoError(t, l.Close())
	require.Contains(t, scanned(t, dir), "lost hit")
}

// FuzzOpenShared is FuzzOpenSegments for version 2.
func FuzzOpenShared(f *testing.F) {
	golden, err := filepath.Glob("testdata/v2*/*.seg")
	require.NoError(f, err)
	for _, name := range golden {
		data, err := os.ReadFile(name)
		require.NoError(f, err)
		f.Add(data[512:], byte(15))
	}
	f.Fuzz(func(t *testing.T, data []byte, mend byte) {
		o := options()
		o.Salt = 0 // as FixBatches assumes
		l := newSharedLife(t, o)
		data = append(bytes.Clone(data[:min(len(data), 1400)]), 0)
		logmanager.FixBatches(data, int(mend%16))
		file, err := l.files.Open("log/log-00000001.seg")
		require.NoError(t, err)
		_, err = file.WriteAt(data, 512)
		require.NoError(t, errors.Join(err, file.Sync()))
		if err := l.restart(); err != nil {
			require.NotEqual(t, errors.Is(err, raft.ErrCorrupt), errors.Is(err, raft.ErrFormat), err)
			return
		}
		l.remove("busy", "")
		l.churn(12, 3000)
		l.reclaim()
		require.NoError(t, l.restart())
		for _, id := range l.Groups() {
			if stored, _ := l.Load(id); stored.Last != stored.Base {
				read, err := l.Read(id, stored.Base.Index+1, stored.Last.Index, 1<<20, nil)
				require.NoError(t, err)
				require.Len(t, read, int(stored.Last.Index-stored.Base.Index))
			}
		}
	})
}
