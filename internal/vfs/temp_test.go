package vfs_test

import (
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/launch"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/internal/vfs"
)

// holdInChild runs the test again in a process that has parent as its temporary directory. That process calls create, and then
// waits to be killed.
func holdInChild(t *testing.T, parent string, create func() io.WriterAt) *launch.Process {
	if testing.Short() {
		t.Skip("the short tests also run in an emulator, where a program can't start itself")
	}
	const variable = "JRAFT_TEST_HOLD"
	if os.Getenv(variable) != "" {
		f := create()
		for {
			_, err := f.WriteAt([]byte("secret"), 0)
			require.NoError(t, err)
			fmt.Println("written")
			time.Sleep(time.Minute)
		}
	}
	child := launch.Start(t, "child", launch.Rerun(t, variable+"=1", "TMPDIR="+parent, "TMP="+parent))
	child.AwaitLog("written")
	return child
}

// filesWithData returns the files below dir that are not empty.
func filesWithData(t *testing.T, dir string) (names []string) {
	require.NoError(t, filepath.WalkDir(dir, func(name string, e fs.DirEntry, err error) error {
		if info, _ := os.Stat(name); info != nil && !e.IsDir() && info.Size() > 0 {
			names = append(names, e.Name())
		}
		return err
	}))
	return names
}

func TestKillLeavesNoTempFile(t *testing.T) {
	slow.Test(t)
	parent := t.TempDir()
	child := holdInChild(t, parent, func() io.WriterAt {
		f, err := vfs.TempFile()
		require.NoError(t, err)
		return f
	})

	child.Kill()

	require.Empty(t, filesWithData(t, parent))
}

func TestNextTempDirRemovesOnlyThatOfAKilledProcess(t *testing.T) {
	slow.Test(t)
	parent := t.TempDir()
	child := holdInChild(t, parent, func() io.WriterAt {
		d, err := vfs.NewTempDir(os.TempDir())
		require.NoError(t, err)
		t.Cleanup(func() { _ = d.Remove() }) // keeps the lock's file from being collected
		f, err := os.Create(filepath.Join(d.Path, "copy"))
		require.NoError(t, err)
		return f
	})
	similar := filepath.Join(parent, "jraft-1.part")
	require.NoError(t, os.Mkdir(similar, 0o700))
	require.NoError(t, os.WriteFile(filepath.Join(similar, "notes"), []byte("text"), 0o600))
	useAnother := func() {
		d, err := vfs.NewTempDir(parent)
		require.NoError(t, err)
		require.NoError(t, d.Remove())
	}

	useAnother()
	require.ElementsMatch(t, []string{"copy", "notes"}, filesWithData(t, parent))

	child.Kill()
	useAnother()
	require.Equal(t, []string{"notes"}, filesWithData(t, parent))
	left, err := filepath.Glob(filepath.Join(parent, "jraft-*"))
	require.NoError(t, err)
	require.Equal(t, []string{similar}, left)
}

func TestTempFSKeepsContentAcrossRenames(t *testing.T) {
	files, err := vfs.NewTempFS(t.TempDir())
	require.NoError(t, err)
	defer files.Close()
	require.NoError(t, files.MkdirAll("new"))
	for _, name := range []string{"new/a", "new/b", "newer"} {
		f, err := files.Create(name)
		require.NoError(t, err)
		_, err = f.WriteAt([]byte(name), 0)
		require.NoError(t, err)
		require.NoError(t, f.Close())
	}

	require.NoError(t, files.Rename("new/a", "new/b"))
	require.NoError(t, files.Rename("new", "done"))

	for name, want := range map[string]string{"done/b": "new/a", "newer": "newer"} {
		f, err := files.OpenRead(name)
		require.NoError(t, err)
		content, err := io.ReadAll(io.NewSectionReader(f, 0, 100))
		require.NoError(t, err)
		require.Equal(t, want, string(content))
		require.NoError(t, files.Remove(name))
		_, err = f.ReadAt(make([]byte, 1), 0)
		require.ErrorIs(t, err, fs.ErrClosed, "the space is freed")
	}
	_, err = files.Open("new/a")
	require.ErrorIs(t, err, fs.ErrNotExist)
}
