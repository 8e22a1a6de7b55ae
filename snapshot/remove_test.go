package snapshot_test

import (
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/vfs"
	"github.com/jraft-go/jraft/snapshot"
)

func directoryOf(kind string, index int) string {
	return fmt.Sprintf("%s-%020d-%010d", kind, index, at(index).Term)
}

func openLogged(t *testing.T, files vfs.FS) (*snapshot.Files, *strings.Builder) {
	logged, o := &strings.Builder{}, options()
	o.Logger = slog.New(slog.NewTextHandler(logged, nil))
	s, err := snapshot.Open(files, "s", o)
	require.NoError(t, err)
	return s, logged
}

func TestFolderOfAFileServerInASnapshot(t *testing.T) {
	t.Chdir(t.TempDir())
	for _, files := range []vfs.FS{mem(1), vfs.OS()} {
		s, logged := openLogged(t, files)
		for i := 1; i <= 4; i++ {
			mustSave(t, files, s, at(i), state{"": []byte("x"), "f": []byte("y")})
		}
		require.NoError(t, files.MkdirAll("s/"+directoryOf("snap", 1)+"/@eaDir/state"))
		require.NoError(t, put(files, "s/"+directoryOf("snap", 2)+"/.DS_Store", nil))

		require.NoError(t, s.Collect(0))
		require.NoError(t, s.Collect(0))
		aside := directoryOf("left-old-snap", 1)
		require.Equal(t, []string{aside, directoryOf("snap", 3), directoryOf("snap", 4)},
			list(t, files, "s"))
		require.Equal(t, []string{"@eaDir"}, list(t, files, "s/"+aside))
		require.Equal(t, 1, strings.Count(logged.String(), aside))
		require.NoError(t, s.Close())
		require.NoError(t, open(t, files, "s").Close())
	}
}

func TestFolderOfAFileServerInUnfinishedWork(t *testing.T) {
	files := mem(1)
	for round := 1; round <= 2; round++ { // the second one finds the names for setting aside taken
		for _, name := range []string{directoryOf("new", 2), directoryOf("old-mark", 1),
			directoryOf("recv", 1) + "-0123abcd", "new-staged-1"} {
			require.NoError(t, files.MkdirAll("s/"+name+"/@eaDir/state"))
			require.NoError(t, put(files, "s/"+name+"/state", nil))
		}
		s, logged := openLogged(t, files)
		mustSave(t, files, s, at(round), state{"": []byte("x")})
		require.NoError(t, s.Collect(0))
		require.Equal(t, 4, strings.Count(logged.String(), "files of another program"))
		require.NoError(t, s.Close())
	}
}

func TestFilesOfOthersAreLeftAlone(t *testing.T) {
	files := mem(1)
	folders := []string{"old-backups", "new-cluster", directoryOf("snap", 9) + ".bak",
		directoryOf("recv", 1) + "-0123abcd copy"}
	for _, name := range folders {
		require.NoError(t, files.MkdirAll("s/"+name))
		require.NoError(t, put(files, "s/"+name+"/state", nil))
	}
	require.NoError(t, put(files, "s/old-notes.txt", nil))

	s, logged := openLogged(t, files)
	mustSave(t, files, s, at(2), state{"": []byte("x")})
	require.NoError(t, s.Collect(0))
	require.Contains(t, logged.String(), "count=5 first=new-cluster")
	require.Len(t, s.All(), 1)
	for _, name := range folders {
		require.Equal(t, []string{"state"}, list(t, files, "s/"+name))
	}
}

// TestOpenFileBlocksRemovalOfOnlyItsSnapshot: on Windows, a state machine that has a linked file open keeps it
// from being removed.
func TestOpenFileBlocksRemovalOfOnlyItsSnapshot(t *testing.T) {
	files := mem(1)
	s := open(t, files, "s")
	for i := 1; i <= 4; i++ {
		mustSave(t, files, s, at(i), state{"": []byte("x"), "f": []byte("y")})
	}
	require.NoError(t, files.Link("s/"+directoryOf("snap", 2)+"/file-00000001", "table"))
	table, err := files.OpenRead("table")
	require.NoError(t, err)

	require.ErrorIs(t, s.Collect(0), vfs.ErrFileOpen)
	require.Len(t, list(t, files, "s"), 3)
	require.Equal(t, []string{"file-00000001"}, list(t, files, "s/"+directoryOf("old-snap", 2)))
	require.NoError(t, s.Close())
	s = open(t, files, "s")

	require.NoError(t, table.Close())
	require.NoError(t, s.Collect(0))
	require.Len(t, list(t, files, "s"), 2)
}

// TestCollectRemovesRemainsOfFailedWork: the remains contain the whole state, so they would take its space, and keep deleted
// data, until the next restart. Each kind of operation fails at each of its calls, once or until the work has ended.
func TestCollectRemovesRemainsOfFailedWork(t *testing.T) {
	st := state{"": []byte("secret"), "f": []byte("secret")}
	senderFiles := mem(2)
	sender := open(t, senderFiles, "s")
	meta := mustSave(t, senderFiles, sender, at(1), st)
	// The errors of the work don't matter here.
	for name, work := range map[string]func(vfs.FS, *snapshot.Files){
		"save": func(files vfs.FS, s *snapshot.Files) { _, _ = save(files, s, at(1), st) },
		"restore": func(_ vfs.FS, s *snapshot.Files) {
			if backup, err := s.Stage(); err == nil {
				_ = sender.Export(backup, at(1))
				_ = backup.Close()
			}
		},
		"install": func(_ vfs.FS, s *snapshot.Files) {
			in, err := s.Install(meta)
			if err != nil {
				return
			}
			for request, ok := in.NextRequest(); ok; request, ok = in.NextRequest() {
				reply, _ := sender.Serve(0, request, nil)
				_ = in.HandleReply(request, reply)
			}
			_, _ = in.Commit()
			_ = in.Close()
		},
	} {
		for op := range vfs.OpList + 1 {
			for _, failures := range []int{1, 20} {
				for first, hasFailed := 1, true; hasFailed; first++ {
					files := mem(1)
					s := open(t, files, "s")
					before := files.Count(op)
					for i := range failures {
						files.Fail(op, first+i, syscall.EIO)
					}
					work(files, s)
					hasFailed = files.Count(op) >= before+uint64(first)
					files.ClearFaults()

					mustSave(t, files, s, at(2), state{"": []byte("x")})
					require.NoError(t, s.CollectBefore(0, 2))

					// The file COPY only records that the sync of a linked file has failed.
					left := slices.DeleteFunc(list(t, files, "s"), func(name string) bool { return name == "COPY" })
					require.Equal(t, []string{directoryOf("snap", 2)}, left,
						"%s: %v fails %d times from call %d", name, op, failures, first)
				}
			}
		}
	}
}

func TestCollectSparesWriterThatReusesNameOfRemains(t *testing.T) {
	files := mem(1)
	s := open(t, files, "s")
	w, err := s.Create(metaAt(at(1)))
	require.NoError(t, err)
	files.Fail(vfs.OpList, 1, syscall.EMFILE)
	w.Abort()
	require.Equal(t, []string{directoryOf("new", 1)}, list(t, files, "s"))

	w, err = s.Create(metaAt(at(1)))
	require.NoError(t, err)
	require.NoError(t, s.Collect(0))

	_, err = w.Commit()
	require.NoError(t, err)
	require.NoError(t, s.Verify(at(1)))
}
