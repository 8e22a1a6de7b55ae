package boltlog

import (
	"bytes"
	"errors"
	"flag"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"testing"

	"github.com/stretchr/testify/require"
	"go.etcd.io/bbolt"

	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/raft"
)

var everyBit = flag.Bool("every-bit", false, "flip each bit of the file, not a sample of them")

// damaged is the file of a closed log, and its content.
type damaged struct {
	path  string
	whole []byte
	want  map[raft.GroupID]logmanager.Stored
	last  map[raft.GroupID][]raft.Entry
}

// newDamaged writes a log of two groups with terms, votes, truncations, compactions, a reset, and
// free pages.
func newDamaged(t *testing.T) *damaged {
	d := &damaged{path: filepath.Join(t.TempDir(), "log"), want: map[raft.GroupID]logmanager.Stored{},
		last: map[raft.GroupID][]raft.Entry{}}
	s, err := Open(d.path, owner)
	require.NoError(t, err)
	write := func(w logmanager.Write) { require.NoError(t, s.Write([]logmanager.Write{w})) }
	entries := func(term raft.Term, first raft.Index, n int) (list []raft.Entry) {
		for i := range n {
			e, _ := raft.MakeEntry(nil, term, first+raft.Index(i), raft.EntryCommand,
				bytes.Repeat([]byte{byte(first) + byte(i)}, 90))
			list = append(list, e)
		}
		return list
	}
	write(logmanager.Write{Group: "g", HardState: &raft.HardState{Term: 3, Vote: "p"},
		Entries: entries(3, 1, 100)})
	write(logmanager.Write{Group: "h", HardState: &raft.HardState{Term: 9},
		Reset: raft.LogID{Term: 8, Index: 500}, Entries: entries(9, 501, 3)})
	write(logmanager.Write{Group: "g", Truncate: 90, HardState: &raft.HardState{Term: 4, Vote: "q"},
		Entries: entries(4, 90, 11)})
	write(logmanager.Write{Group: "g", Compact: 20})
	for g := range map[raft.GroupID]bool{"g": true, "h": true} {
		d.want[g], err = s.Load(g)
		require.NoError(t, err)
		d.last[g], err = s.Read(g, d.want[g].Base.Index+1, d.want[g].Last.Index, 1<<30, nil)
		require.NoError(t, err)
	}
	require.NoError(t, s.Close())
	require.NoError(t, os.Truncate(d.path, s.used)) // the reserve is never read
	d.whole, err = os.ReadFile(d.path)
	require.NoError(t, err)
	return d
}

// load compares the log with what was written. A nil error means that it is the same.
func (d *damaged) load(t *testing.T, s *Store, more raft.Index) error {
	for g, want := range d.want {
		got, err := s.Load(g)
		if err != nil {
			return err
		}
		entries, err := s.Read(g, want.Base.Index+1, want.Last.Index, 1<<30, nil)
		if err != nil {
			return err
		}
		want.Last.Index += more
		require.Equal(t, want, got)
		require.Equal(t, len(d.last[g]), len(entries))
		for i := range entries {
			require.Equal(t, d.last[g][i].AppendFrame(nil), entries[i].AppendFrame(nil))
		}
	}
	return nil
}

// use opens the file, reads all of it and writes to it, twice. Damage that was not found must not
// matter later either.
func (d *damaged) use(t *testing.T) (err error) {
	for more := range raft.Index(3) {
		s, err := Open(d.path, owner)
		if err != nil {
			return err
		}
		if err = d.load(t, s, more); err == nil {
			var batch []logmanager.Write
			for g, want := range d.want {
				e, _ := raft.MakeEntry(nil, want.Last.Term, want.Last.Index+more+1, raft.EntryCommand,
					make([]byte, 3000))
				batch = append(batch, logmanager.Write{Group: g, Entries: []raft.Entry{e}})
			}
			err = s.Write(batch)
		}
		if err = errors.Join(err, s.Close()); err != nil {
			return err
		}
	}
	return nil
}

// look reads the whole file without writing to it.
func (d *damaged) look(t *testing.T) (err error) {
	var s Store
	if err := s.open(d.path, true); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, s.close()) }()
	err = s.view("open", func(tx *bbolt.Tx) error { return claim(tx, d.path, owner, false) })
	if err != nil {
		return err
	}
	return d.load(t, &s, 0)
}

// TestEveryBitFlipIsDetectedOrHarmless: a flipped bit anywhere in the file of a closed log is found, or does not matter.
// Nothing panics, and no entry, vote or group is lost without an error.
func TestEveryBitFlipIsDetectedOrHarmless(t *testing.T) {
	slow.Test(t)
	d := newDamaged(t)
	f, err := os.OpenFile(d.path, os.O_RDWR, 0)
	require.NoError(t, err)
	defer func() { require.NoError(t, f.Close()) }()
	write := func(at int) {
		_, err := f.WriteAt(d.whole[at:at+1], int64(at))
		require.NoError(t, err)
	}
	structure, content, harmless, skipped := 0, 0, 0, 0
	step := 7
	if *everyBit {
		step = 1
	}
	for i := 0; i < 8*len(d.whole); i += step {
		at := i / 8
		d.whole[at] ^= 1 << (i % 8)
		_, err := checkFile(bytes.NewReader(d.whole), int64(len(d.whole)))
		switch {
		case err != nil:
			require.ErrorIs(t, err, raft.ErrCorrupt)
			structure++
		case !*everyBit && i%61 != 0:
			skipped++
		default:
			write(at)
			if err = d.look(t); err == nil {
				harmless++
				break
			}
			content++
			known := errors.Is(err, raft.ErrCorrupt) || errors.Is(err, raft.ErrWrongCluster)
			require.True(t, known || errors.Is(err, raft.ErrFormat),
				"byte %d, bit %d: %v", at, i%8, err)
		}
		d.whole[at] ^= 1 << (i % 8)
		write(at)
	}
	t.Logf("%d bytes: %d flips found in the structure, %d in the content, %d harmless, %d not tried",
		len(d.whole), structure, content, harmless, skipped)
	require.Positive(t, content)
}

// TestWritesContinueAfterHarmlessDamage: a log with damage that does not matter can be used further.
func TestWritesContinueAfterHarmlessDamage(t *testing.T) {
	slow.Test(t)
	d := newDamaged(t)
	for i := 0; i < 8*len(d.whole); i += 8*len(d.whole)/60 + 1 {
		b := bytes.Clone(d.whole)
		b[i/8] ^= 1 << (i % 8)
		require.NoError(t, os.WriteFile(d.path, b, 0o600))
		if err := d.use(t); err != nil {
			require.ErrorIs(t, err, raft.ErrCorrupt, "byte %d, bit %d", i/8, i%8)
		}
	}
}

// TestTruncated: a truncated file, and one that lacks a page, are rejected.
func TestTruncated(t *testing.T) {
	d := newDamaged(t)
	for size := 1; size < len(d.whole); size += len(d.whole) / 15 {
		require.NoError(t, os.WriteFile(d.path, d.whole[:size], 0o600))
		if err := d.use(t); err != nil { // the end may be free
			require.ErrorIs(t, err, raft.ErrCorrupt, "%d bytes", size)
		}
	}
	for at := 0; at < len(d.whole); at += os.Getpagesize() {
		b := bytes.Clone(d.whole)
		clear(b[at : at+os.Getpagesize()])
		require.NoError(t, os.WriteFile(d.path, b, 0o600))
		if err := d.use(t); err != nil {
			require.ErrorIs(t, err, raft.ErrCorrupt, "page at %d", at)
		}
	}
}

// TestDamageWhileOpen: bbolt panics if a page is lost while the file is open. That is an error of
// the call, and the store can still be closed and opened.
func TestDamageWhileOpen(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("Windows can't truncate or remove a mapped file, and the file stays mapped after bbolt has panicked")
	}
	d := newDamaged(t)
	panicked := 0
	for at := 2 * os.Getpagesize(); at < len(d.whole); at += os.Getpagesize() {
		require.NoError(t, os.WriteFile(d.path, d.whole, 0o600))
		s, err := Open(d.path, owner)
		require.NoError(t, err)
		f, err := os.OpenFile(d.path, os.O_RDWR, 0)
		require.NoError(t, err)
		_, err = f.WriteAt(make([]byte, os.Getpagesize()), int64(at))
		require.NoError(t, err)
		require.NoError(t, f.Close())
		for g, want := range d.want {
			_, err = s.Load(g)
			requireDamage(t, err)
			_, err = s.Read(g, want.Base.Index+1, want.Last.Index, 1<<30, nil)
			requireDamage(t, err)
		}
		requireDamage(t, s.Write([]logmanager.Write{{Group: "g", Compact: 50, Truncate: 60}}))
		if s.panicked.Load() {
			panicked++
		}
		requireDamage(t, s.Close())
	}
	require.Positive(t, panicked)
}

func requireDamage(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		require.ErrorIs(t, err, raft.ErrCorrupt)
	}
}

// FuzzCheckFile: the check ends, whatever is in the file.
func FuzzCheckFile(f *testing.F) {
	f.Add([]byte{}, uint16(0), byte(0))
	f.Fuzz(func(t *testing.T, b []byte, at uint16, value byte) {
		if _, err := checkFile(bytes.NewReader(b), int64(len(b))); err != nil {
			require.True(t, errors.Is(err, raft.ErrCorrupt) || errors.Is(err, io.EOF) ||
				errors.Is(err, raft.ErrFormat))
		}
	})
}
