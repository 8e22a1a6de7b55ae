package pack

import (
	"bytes"
	"context"
	"io"
	"log/slog"
	"math/rand/v2"
	"reflect"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/kv"
	"github.com/jraft-go/jraft/internal/kv/kvtest"
	"github.com/jraft-go/jraft/typed/internal/btree"
)

// diskMap has the layout of a typed.Map.
type diskMap[K comparable, V any] struct {
	_     [0]func(K) V
	table Table
}

type diskState struct {
	Words   diskMap[string, int]
	Numbers diskMap[int64, string]
}

func diskStateType(t testing.TB) *Type {
	compiled, err := Compile(reflect.TypeFor[diskState](), Rules{Lasting: true, Tables: true})
	require.NoError(t, err)
	return compiled
}

func newDisk(t testing.TB) *btree.Disk {
	d, _, err := btree.OpenDisk(context.Background(), &kvtest.Disk{}, kv.Options{Logger: slog.New(slog.DiscardHandler)})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, d.Close()) })
	return d
}

func randomDiskState(entries int) *diskState {
	var s diskState
	r := rand.New(rand.NewPCG(1, 2))
	for i := range entries {
		word, number := strings.Repeat(string(rune('a'+r.IntN(26))), r.IntN(300)), int64(r.Uint64())>>r.IntN(64)
		s.Words.table.Set(&word, &i)
		s.Numbers.table.Set(&number, &word)
	}
	return &s
}

func savedDraft(t testing.TB, s *diskState, z Zeros, prepare func(*Draft)) []byte {
	d, err := diskStateType(t).Draft(s, z)
	require.NoError(t, err)
	prepare(d)
	var b bytes.Buffer
	require.NoError(t, d.Save(context.Background(), &b))
	return b.Bytes()
}

func TestAMapOnDiskIsHashedLikeOneInMemory(t *testing.T) {
	want := savedDraft(t, randomDiskState(1000), KeepZero, func(*Draft) {})
	var onDisk diskState
	require.NoError(t, diskStateType(t).DecodeOnto(newDisk(t), bytes.NewReader(want), &onDisk))
	defer func(usual int) { sortBytes = usual }(sortBytes)

	for _, sortBytes = range []int{1, 5000, 1 << 30} {
		require.Equal(t, want, savedDraft(t, &onDisk, KeepZero, func(*Draft) {}))
	}
}

// noTempFiles is an engine whose store has no room for temporary files.
type noTempFiles struct{ kv.Store }

func (noTempFiles) OpenStore(ctx context.Context, o kv.Options) (kv.Store, error) {
	s, err := new(kvtest.Disk).OpenStore(ctx, o)
	return noTempFiles{s}, err
}

func (noTempFiles) TempFile() (kv.File, error) { return nil, io.ErrShortWrite }

func TestHashingAMapOnDiskUsuallyWritesNothing(t *testing.T) {
	want := savedDraft(t, randomDiskState(1000), KeepZero, func(*Draft) {})
	d, _, err := btree.OpenDisk(t.Context(), noTempFiles{}, kv.Options{Logger: slog.New(slog.DiscardHandler)})
	require.NoError(t, err)
	var onDisk diskState
	require.NoError(t, diskStateType(t).DecodeOnto(d, bytes.NewReader(want), &onDisk))
	defer func(usual int) { sortBytes = usual }(sortBytes)
	sortBytes = len(want) / 20

	require.Equal(t, want, savedDraft(t, &onDisk, KeepZero, func(*Draft) {}))
	require.NoError(t, d.Close())
}

// largestRead records the size of the largest buffer that it has to fill.
type largestRead struct {
	io.Reader
	size int
}

func (r *largestRead) Read(p []byte) (int, error) {
	r.size = max(r.size, len(p))
	return r.Reader.Read(p)
}

func TestDecodingOntoTheDiskDoesNotBufferInProportionToTheEntries(t *testing.T) {
	// The input claims 16 million entries, and ends in bytes that are none.
	in := &largestRead{Reader: io.MultiReader(strings.NewReader("\x81\xa5Words\xdf\x01\x00\x00\x00"), bytes.NewReader(make([]byte, 20<<20)))}

	require.Error(t, diskStateType(t).DecodeOnto(newDisk(t), in, new(diskState)))

	require.Less(t, in.size, 1<<20)
}

func FuzzDecodeCheckpoint(f *testing.F) {
	// prepare returns a disk with a checkpoint of two small Maps, and the checkpoint's stream.
	prepare := func(t testing.TB) (*btree.Disk, []byte) {
		d, s := newDisk(t), randomDiskState(5)
		c := d.Begin([]*btree.Tree{s.Words.table.tree, s.Numbers.table.tree}, nil)
		_, err := c.Commit(nil, func(io.Writer) error { return nil })
		require.NoError(t, err)
		return d, savedDraft(t, s, OmitZero, (*Draft).Refer)
	}
	_, stream := prepare(f)
	f.Add(stream)
	f.Add(bytes.ReplaceAll(stream, []byte("\xa3int"), []byte("\xa4time")))
	f.Fuzz(func(t *testing.T, stream []byte) {
		d, _ := prepare(t)
		require.NoError(t, d.Guard(func() { _ = diskStateType(t).DecodeCheckpoint(d, bytes.NewReader(stream), new(diskState)) }))
	})
}
