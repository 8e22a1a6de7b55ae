package backupfile

import (
	"archive/tar"
	"bytes"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/raft"
)

var goldenGroups = []raft.GroupID{"..", "A", "a"}

// repacked returns an archive with these files of the golden one: 0 is its table of contents.
func repacked(t testing.TB, order string) []byte {
	var out bytes.Buffer
	w := tar.NewWriter(&out)
	for number := range strings.FieldsSeq(order) {
		r := tar.NewReader(bytes.NewReader(goldenArchive(t)))
		var h *tar.Header
		for range number[0] - '0' + 1 {
			h, _ = r.Next()
		}
		require.NoError(t, w.WriteHeader(h))
		_, err := io.Copy(w, r)
		require.NoError(t, err)
	}
	require.NoError(t, w.Close())
	return out.Bytes()
}

func TestArchiveInAnyOrder(t *testing.T) {
	temporary := t.TempDir()
	t.Setenv("TMPDIR", temporary)
	t.Setenv("TMP", temporary) // Windows
	for _, order := range []string{"0 3 2 1", "1 2 3 0", "3 0 1 2"} {
		got, err := verified(repacked(t, order))
		require.NoError(t, err, order)
		require.Equal(t, goldenGroups, got)
	}
	for order, want := range map[string]string{
		"1 2 3": "without groups.json", "1 3 0": "group A: ", "0 1 2": "lacks the backup",
		"1 0 2 3 1": "a second backup of group ..", "0 1 2 3 0": "has it twice",
	} {
		_, err := verified(repacked(t, order))
		require.ErrorIs(t, err, raft.ErrCorrupt, order)
		require.ErrorContains(t, err, want)
	}
	last := repacked(t, "1 2 3 0")
	for end := 0; end < len(bytes.TrimRight(last, "\x00")); end += 200 {
		_, err := verified(last[:end])
		require.ErrorIs(t, err, raft.ErrCorrupt, "cut at %d", end)
	}
	left, _ := os.ReadDir(temporary)
	require.Empty(t, left)
}

func TestOnlyBackupsBeforeTheTableNeedAFile(t *testing.T) {
	missing := filepath.Join(t.TempDir(), "missing")
	t.Setenv("TMPDIR", missing)
	t.Setenv("TMP", missing) // Windows
	_, err := verified(repacked(t, "0 3 1 2"))
	require.NoError(t, err)
	_, err = verified(repacked(t, "1 0 2 3"))
	require.ErrorContains(t, err, "tar -cf FILE groups.json *.backup")
	require.NotErrorIs(t, err, raft.ErrCorrupt)
}

func TestArchivePackedAgain(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "x")
	require.NoError(t, os.Mkdir(dir, 0o700))
	for r := tar.NewReader(bytes.NewReader(goldenArchive(t))); ; {
		h, err := r.Next()
		if err == io.EOF {
			break
		}
		data, _ := io.ReadAll(r)
		require.NoError(t, os.WriteFile(filepath.Join(dir, h.Name), data, 0o600))
	}
	for _, name := range []string{"._000002-A.backup", "._groups.json", "notes.txt"} {
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte("something else"), 0o600))
	}
	check := func(t *testing.T, file []byte) {
		got, err := verified(file)
		require.NoError(t, err)
		require.Equal(t, goldenGroups, got)
	}

	var out bytes.Buffer
	require.NoError(t, PackDir(&out, dir))
	check(t, out.Bytes())
	require.ErrorContains(t, PackDir(&out, t.TempDir()), "a directory without groups.json")

	for _, command := range []string{
		"tar -cf - *", "tar -czf - .", "tar -cjf - .", "tar -cf - -C .. x",
		"tar -cf - ./groups.json ./*.backup", "tar -cPf - $PWD", "tar --format=pax -cf - .",
		"tar --format=v7 -cf - *", "tar -Scf - .",
	} {
		t.Run(command, func(t *testing.T) {
			c := exec.Command("sh", "-c", command)
			c.Dir = dir
			file, err := c.Output()
			if err != nil {
				t.Skip("this machine can't pack it like that:", err)
			}
			check(t, file)
		})
	}
}
