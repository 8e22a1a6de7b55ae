package typed_test

import (
	"bytes"
	"errors"
	"flag"
	"io"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"testing/iotest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/internal/format"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/typed"
)

var create = flag.Bool("create", false, "write the golden files that are missing")

// golden returns a golden file, which must be what this release writes.
func golden(t *testing.T, name string, now []byte) []byte {
	path := filepath.Join("testdata", "v1", name)
	if _, err := os.Stat(path); err != nil && *create {
		require.NoError(t, os.WriteFile(path, now, 0o644))
	}
	b := must(os.ReadFile(path))
	require.Equal(t, b, now, name)
	return b
}

func TestGoldenFiles(t *testing.T) {
	ctx, q := t.Context(), newQueue(typed.NoRollback(), typed.KeyLimits(time.Hour, 1000, 100))
	d := newDirect(t, q.NewMachine())
	for _, cmd := range [][]byte{
		golden(t, "command", q.enqueue.Encode("one")),
		golden(t, "command-with-key", q.claim.Encode("ann", typed.Key("dropped"))),
		q.claim.Encode("ann", typed.Key("refused")),
		q.enqueue.Encode("two", typed.Key("answered")),
	} {
		must(d.Apply(ctx, cmd))
	}
	snapshot := golden(t, "snapshot", snapshotOf(d.machines[0]))
	golden(t, "digest", digestOf(d.machines[0]))
	golden(t, "command-since", newShops(typed.Since(2)).coupon.Encode("spring"))

	d.machines[0] = q.NewMachine()
	require.NoError(t, d.machines[0].Restore(streamOf(snapshot)))
	_, err := q.claim.Do(ctx, d, "ann", typed.Key("dropped"))
	requireFails(t, err, nil, raft.Committed)
	_, err = q.claim.Do(ctx, d, "ann", typed.Key("refused"))
	require.ErrorIs(t, err, errEmpty)
	two := Job{4, "two", time.Unix(1e9, 5).UTC()}
	require.Equal(t, two, must(q.enqueue.Do(ctx, d, "two", typed.Key("answered"))))
	require.Equal(t, two, must(q.claim.Do(ctx, d, "bob")))
}

func TestGoldenValues(t *testing.T) {
	type (
		Embedded struct{ Flag bool }
		values   struct {
			Embedded
			Ints    []int64
			Floats  map[uint8]float64
			Small   float32 `codec:"small"`
			Bytes   [][]byte
			Sum     [2]byte
			Times   []time.Time
			Pointer *int
			Addr    netip.Addr
			Zero    string
		}
	)
	want := values{Embedded{true}, []int64{0, -1, -33, 200, -1 << 15, 1 << 16, -1 << 40, 1 << 40},
		map[uint8]float64{200: -0.5, 1: 1e100}, 1.5, [][]byte{nil, {}, {1}}, [2]byte{0, 1},
		[]time.Time{{}, time.Unix(1e9, 5).UTC()}, new(0), netip.IPv6Loopback(), ""}
	set := typed.Command(typed.New[none](typed.NoRollback()), "set",
		func(*none, raft.Entry, values) (none, error) { return none{}, nil })
	got, ok := set.Decode(golden(t, "command-values", set.Encode(want)))
	require.True(t, ok)
	require.Equal(t, want, got)
}

// brokenDisk fails in the middle of a snapshot.
type brokenDisk struct {
	fsm.SnapshotReader
	stream io.Reader
}

func (b brokenDisk) Read(p []byte) (int, error) { return b.stream.Read(p) }

func TestABadSnapshotChangesNothing(t *testing.T) {
	q, whole := newQueue(), must(os.ReadFile("testdata/v1/snapshot"))
	m, errDisk := q.NewMachine(), errors.New("bad sector")
	must(q.enqueue.Do(t.Context(), newDirect(t, m), "mine"))
	before := snapshotOf(m)
	for n := range whole {
		require.ErrorIs(t, m.Restore(streamOf(whole[:n])), raft.ErrFormat)
		require.ErrorIs(t, m.(fsm.BackupChecker).CheckBackup(streamOf(whole[:n])), raft.ErrFormat)
		broken := io.MultiReader(streamOf(whole[:n]), iotest.ErrReader(errDisk))
		require.Equal(t, errDisk, m.Restore(brokenDisk{stream: broken}))
	}
	require.NoError(t, m.(fsm.BackupChecker).CheckBackup(streamOf(whole)))
	whole[len("\xc1typed")]++
	require.ErrorContains(t, m.Restore(streamOf(whole)), "it has version 2")
	require.Equal(t, before, snapshotOf(m))
}

func addGolden(f *testing.F, pattern string) {
	for _, path := range must(filepath.Glob("testdata/v1/" + pattern)) {
		f.Add(must(os.ReadFile(path)))
	}
}

// FuzzCommand: a command is applied and its state can be restored, or it is of an unknown format.
func FuzzCommand(f *testing.F) {
	q := newQueue()
	addGolden(f, "command*")
	f.Fuzz(func(t *testing.T, cmd []byte) {
		m := q.NewMachine()
		q.claim.Decode(cmd)
		if err := errors.Join(applyError(m, cmd), applyError(m, cmd)); err != nil {
			require.ErrorIs(t, err, raft.ErrFormat)
			return
		}
		require.Equal(t, snapshotOf(m), snapshotOf(restored(q.NewMachine(), m)))
	})
}

// FuzzSnapshot: a snapshot that is accepted can be used and saved again.
func FuzzSnapshot(f *testing.F) {
	q := newQueue()
	addGolden(f, "[sd]*")
	f.Fuzz(func(t *testing.T, snapshot []byte) {
		m := q.NewMachine()
		if err := m.Restore(streamOf(snapshot)); err != nil {
			require.ErrorIs(t, err, raft.ErrFormat)
			return
		}
		d := newDirect(t, m, restored(q.NewMachine(), m))
		for _, key := range []string{"dropped", "refused", "new"} {
			_, _ = q.claim.Do(t.Context(), d, "ann", typed.Key(key))
		}
		require.Equal(t, snapshotOf(m), snapshotOf(d.machines[1]))
	})
}

// heldBackup is a snapshot that has the file format.TypedFile, as a result of snapshot.HoldExport does.
type heldBackup struct {
	*stream
	file []byte
}

func (b heldBackup) OpenFile(name string) (io.ReadCloser, error) {
	if name != format.TypedFile {
		return nil, os.ErrNotExist
	}
	return io.NopCloser(bytes.NewReader(b.file)), nil
}

// FuzzHeldBackup: the file of a held backup is accepted just as a snapshot is, and gives that state with a hold.
func FuzzHeldBackup(f *testing.F) {
	q := newQueue()
	head := append([]byte(format.TypedMagic), format.TypedVersion, format.TypedHeld|format.TypedInFile)
	addGolden(f, "snapshot*")
	f.Add(slices.Concat(head, []byte{0x80}))
	f.Fuzz(func(t *testing.T, file []byte) {
		held, plain := q.NewMachine(), q.NewMachine()
		err := held.Restore(heldBackup{streamOf(slices.Clone(head)), file})
		flags, _ := format.TypedFlags(file)
		if flags&format.TypedInFile != 0 || plain.Restore(streamOf(file)) != nil {
			require.ErrorIs(t, err, raft.ErrFormat)
			return
		}
		require.NoError(t, err)
		want := snapshotOf(plain)
		want[format.TypedHeadBytes-1] |= format.TypedHeld
		require.Equal(t, want, snapshotOf(held))
	})
}

// FuzzReply: a reply is a result, or an error with an outcome.
func FuzzReply(f *testing.F) {
	q := newQueue()
	m := q.NewMachine()
	for _, cmd := range [][]byte{q.claim.Encode("ann"), q.enqueue.Encode("one")} {
		f.Add(m.Apply(raft.Entry{Data: cmd}).([]byte))
	}
	f.Fuzz(func(t *testing.T, reply []byte) {
		if job, err := q.claim.Result(reply); err != nil {
			require.Zero(t, job)
			require.ErrorAs(t, err, new(*raft.Error))
		}
	})
}

func TestGoldenAtomicCommands(t *testing.T) {
	h := newHall()
	m := h.NewMachine()
	hold := h.hold.Encode(hallHold{User: "ann", Seats: []string{"a", "a"}}, typed.Key("k"))
	applyAt(m, 1, h.put.Encode(freeSeats("a")))
	before := snapshotOf(m)
	refused := must(tried(m, hold))

	for name, cmd := range map[string][]byte{"command-atomic": hold, "command-refused-on-trial": refused} {
		d := newDirect(t, h.NewMachine())
		require.NoError(t, d.machines[0].Restore(streamOf(before)))
		_, err := h.hold.Result(must(d.Apply(t.Context(), golden(t, name, cmd))).Value)
		require.ErrorIs(t, err, errSeatTaken, name)
		_, err = h.hold.Do(t.Context(), d, hallHold{User: "bob", Seats: []string{"a"}})
		require.NoError(t, err, "%s has left the seat free", name)
	}
}
