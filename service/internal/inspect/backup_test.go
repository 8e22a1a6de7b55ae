package inspect

import (
	"bytes"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/internal/badsetting"
	"github.com/jraft-go/jraft/internal/bridge"
	"github.com/jraft-go/jraft/internal/disk/backupfile"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/snapshot"
	"github.com/jraft-go/jraft/typed"
)

func backupOf(t testing.TB, a *shopApp, item string) []byte {
	n := start(t, a.App, t.TempDir())
	do(t, n, a.add.Encode(item))
	defer n.Stop(context.Background())
	return backUp(t, n)
}

func zipped(data []byte) []byte {
	var b bytes.Buffer
	w, _ := gzip.NewWriterLevel(&b, gzip.BestSpeed)
	_, _ = w.Write(data)
	_ = w.Close()
	return b.Bytes()
}

func TestBackupInEveryForm(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, item := newShop(), strings.Repeat("tea", 200_000)
		n := start(t, a.App, t.TempDir())
		want := map[string]int{item: 1, item + "s": 1} // more than one page of memory
		for item := range want {
			do(t, n, a.add.Encode(item))
		}
		backup := backUp(t, n)
		holding, err := snapshot.HoldExport(bytes.NewReader(backup))
		require.NoError(t, err)
		held, err := io.ReadAll(holding)
		require.NoError(t, err)

		for _, data := range [][]byte{backup, zipped(backup), held} {
			require.Equal(t, want, a.inspect("state", fileWith(t, data)).stock(t))
			verified := inspectWith(a.App, data, "verify", "-")
			require.NoError(t, verified.err)
			require.Equal(t, "ok: the backup of 1 group of cluster \"shops\" is intact, and this program can restore it\n",
				verified.stdout)
		}
		require.ErrorIs(t, inspectWith(typed.New[struct{ Other int }](), backup, "verify", "-").err, raft.ErrFormat)
	})
}

func TestDamagedBackupIsRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newShop()
		backup := backupOf(t, a, "tea")
		refuse := func(data []byte) {
			o := inspectWith(a.App, data, "state", "-")
			require.True(t, errors.Is(o.err, raft.ErrCorrupt) || errors.Is(o.err, raft.ErrFormat), "%v", o.err)
			require.Empty(t, o.stdout)
		}
		for i := range backup {
			refuse(backup[:i])
			flipped := bytes.Clone(backup)
			flipped[i] ^= 1
			refuse(flipped)
		}
		refuse(append(bytes.Clone(backup), '\n'))
		compressed := zipped(backup)
		refuse(compressed[:len(compressed)-1])
		require.ErrorContains(t, a.inspect("verify", fileWith(t, backup[:len(backup)-1])).err, "truncated")
	})
}

func TestPartialBackupFailsVerification(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, name := newShop(), fileWith(t, nil)
		backup := backupOf(t, a, "tea")
		f, err := os.OpenFile(name, os.O_RDWR, 0)
		require.NoError(t, err)
		defer f.Close()
		source := func(_ context.Context, g raft.GroupID, w io.Writer) error {
			renamed, err := snapshot.RenameExport(bytes.NewReader(backup), "shops", g)
			if err != nil || g == "west" {
				return errors.ErrUnsupported
			}
			_, err = io.Copy(w, renamed)
			return err
		}
		require.NoError(t, backupfile.WriteArchiveFile(t.Context(), f, "shops", []raft.GroupID{"east", "west"}, source,
			func(raft.GroupID, error) backupfile.Gap { return backupfile.Missing }))

		require.ErrorContains(t, a.inspect("verify", name).err, "partial: it lacks the groups [west]")
		require.Equal(t, map[string]int{"tea": 1}, a.inspect("state", name, "--group", "east").stock(t))
	})
}

// diary is a state that saves itself.
type diary struct{ text string }

func (d *diary) Snapshot() (fsm.Saver, error) { return fsm.Bytes(d.text), nil }

func (d *diary) Restore(r fsm.SnapshotReader) error {
	b, err := io.ReadAll(r)
	d.text = string(b)
	return err
}

func TestOwnSnapshotAndOwnCodec(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		saving := typed.New[diary](typed.NoRollback())
		write := typed.Command(saving, "write", func(d *diary, _ raft.Entry, text string) (int, error) {
			d.text = text
			return 0, nil
		})
		n := start(t, saving, t.TempDir())
		do(t, n, write.Encode("dear"))
		require.JSONEq(t, `{"text":"dear"}`, inspectWith(saving, backUp(t, n), "state", "-").stdout)

		type sum struct{ Total int }
		coded, dir := typed.New[sum](typed.Codec(json.Marshal, json.Unmarshal)), t.TempDir()
		add := typed.Command(coded, "add", func(s *sum, _ raft.Entry, more sum) (int, error) {
			s.Total += more.Total
			return 0, nil
		})
		n = start(t, coded, dir)
		do(t, n, add.Encode(sum{3}))
		require.JSONEq(t, `{"Total":3}`, inspectWith(coded, backUp(t, n), "state", "-").stdout)
		require.NoError(t, n.Stop(t.Context()))
		require.Equal(t, []string{`add {"Total":3} applied`}, inspectWith(coded, nil, "log", dir).commands(t))
	})
}

func TestWrongCommandLines(t *testing.T) {
	for _, args := range [][]any{
		{"state"}, {"state", "a", "b"}, {"state", "a", "--before=0"}, {"state", "a", "--from=1"},
		{"log", "a", "--from=5", "--before=5"}, {"verify", "a", "--before=1"}, {}, {"stat", "."}, {"."},
	} {
		require.ErrorAs(t, newShop().inspect(args...).err, new(badsetting.Error), "%v", args)
	}
	require.Equal(t, usage, newShop().inspect("help").stdout)
}

func TestMistypedCommandStartsNoMember(t *testing.T) {
	for _, line := range []string{"inspect", "inspect .", "inspect stat -", "inspect --group a state ."} {
		require.True(t, IsCommand(strings.Fields(line)), line)
	}
	for _, line := range []string{"", "inspect orders", "serve ."} {
		require.False(t, IsCommand(strings.Fields(line)), line)
	}
}

func TestUnpackedArchive(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, dir := newShop(), t.TempDir()
		contents := `{"version":1, "cluster":"shops", "groups":["default"]}`
		require.NoError(t, os.WriteFile(filepath.Join(dir, "groups.json"), []byte(contents), 0o600))
		require.ErrorContains(t, a.inspect("verify", dir).err, "lacks the backup of this group")

		require.NoError(t, os.WriteFile(filepath.Join(dir, "000001-default.backup"), backupOf(t, a, "tea"), 0o600))
		require.NoError(t, a.inspect("verify", dir).err)
		require.Equal(t, map[string]int{"tea": 1}, a.inspect("state", dir).stock(t))
	})
}

func TestFileOfAMemberPointsToItsDirectory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, dir := newShop(), t.TempDir()
		n := start(t, a.App, dir)
		do(t, n, a.add.Encode("tea"))
		backUp(t, n)
		require.NoError(t, n.Stop(t.Context()))
		for _, pattern := range []string{"log", "log/*.seg", "snapshot/*/state"} {
			paths, _ := filepath.Glob(filepath.Join(dir, pattern))
			require.NotEmpty(t, paths, pattern)
			require.ErrorContains(t, a.inspect("state", paths[0]).err, "name its whole data directory, "+dir)
		}
	})
}

func TestSuccessfulRestoreIsNotCalledAbandoned(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, dir := newShop(), t.TempDir()
		n := start(t, a.App, dir)
		do(t, n, a.add.Encode("tea"))
		require.NoError(t, n.Restore(t.Context(), bytes.NewReader(backUp(t, n))))
		require.NoError(t, n.Stop(t.Context()))
		log := a.inspect("log", dir).stdout
		require.Contains(t, log, "tries a backup")
		require.Contains(t, log, "replaces the state")
		require.NotContains(t, log, "abandoned")

		text, err := describeChunk((&message.RestoreChunk{ID: 1, Abandon: true}).Encode())
		require.NoError(t, err)
		require.Contains(t, text, "abandoned")
	})
}

func FuzzBackup(f *testing.F) {
	a := newShop()
	backup := backupOf(f, a, "tea")
	f.Add(backup)
	f.Add(zipped(backup))
	f.Fuzz(func(t *testing.T, data []byte) {
		if o := inspectWith(a.App, data, "state", "-"); o.err == nil {
			require.True(t, json.Valid([]byte(o.stdout)))
		}
	})
}

// FuzzStateInBackup puts any bytes into a backup with correct checksums, so that they reach the code that prints a state.
func FuzzStateInBackup(f *testing.F) {
	a := newShop()
	store, err := snapshot.OpenMemory(snapshot.Options{Cluster: "shops", Group: "default", Peer: "n1"})
	require.NoError(f, err)
	meta, err := store.Import(bytes.NewReader(backupOf(f, a, "tea")))
	require.NoError(f, err)
	r, err := store.Open(meta.Last)
	require.NoError(f, err)
	original, err := io.ReadAll(r)
	require.NoError(f, errors.Join(err, r.Close(), store.Close()))

	inspectState := func(t testing.TB, state []byte) output {
		store, err := snapshot.OpenMemory(snapshot.Options{Cluster: "shops", Group: "default", Peer: "n1"})
		require.NoError(t, err)
		w, err := store.Create(meta)
		require.NoError(t, err)
		_, writeErr := w.Write(state)
		_, commitErr := w.Commit()
		var backup bytes.Buffer
		require.NoError(t, errors.Join(writeErr, commitErr, store.Export(&backup, meta.Last), store.Close()))
		return inspectWith(a.App, backup.Bytes(), "state", "-")
	}
	require.Contains(f, inspectState(f, bytes.Replace(original, []byte("tea"), []byte("pea"), 1)).stdout, "pea")
	f.Add(original)
	f.Fuzz(func(t *testing.T, state []byte) {
		if o := inspectState(t, state); o.err == nil {
			require.True(t, json.Valid([]byte(o.stdout)), o.stdout)
		}
	})
}

func FuzzEntry(f *testing.F) {
	a := newShop()
	for kind := range uint8(6) {
		f.Add(kind, a.add.Encode("tea", typed.Key("k")))
	}
	r := &request{Program: Program{Machine: a.NewMachine().(bridge.Machine)}}
	f.Fuzz(func(t *testing.T, kind uint8, data []byte) {
		_, err := json.Marshal(r.describe(&raft.Entry{Kind: raft.EntryKind(kind), Data: data}, 0))
		require.NoError(t, err)
	})
}
