package raft_test

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"math"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/jraft-go/jraft/raft"
)

func TestEntryRoundTrip(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		term := raft.Term(rapid.Uint64().Draw(t, "term"))
		index := raft.Index(rapid.Uint64Min(1).Draw(t, "index"))
		kind := raft.EntryKind(rapid.ByteRange(1, 4).Draw(t, "kind"))
		at, _ := raft.DecodeTime(rapid.Uint64Max(math.MaxInt64).Draw(t, "time"))
		data := rapid.SliceOfN(rapid.Byte(), 0, 300).Draw(t, "data")
		before := rapid.SliceOfN(rapid.Byte(), 0, 40).Draw(t, "before")

		made := raft.Entry{Term: term, Index: index, Kind: kind, Time: at, Data: data}
		buf := made.Encode(before)
		require.Equal(t, before, buf[:len(before)])
		require.Equal(t, buf[len(before):], made.AppendFrame(nil))
		require.Len(t, made.AppendFrame(nil), made.FrameBytes())
		require.Equal(t, raft.LogID{Term: term, Index: index}, made.ID())

		// Something follows, as in a batch: the frame's own size tells where it ends.
		got, n, err := raft.DecodeFrame(append(bytes.Clone(made.AppendFrame(nil)), before...))
		require.NoError(t, err)
		require.Equal(t, made.FrameBytes(), n)
		require.Equal(t, made, got)

		byHand := raft.Entry{Term: term, Index: index, Kind: kind, Time: at.Local(), Data: data}
		require.Equal(t, made.AppendFrame(nil), byHand.AppendFrame(nil))
		require.Equal(t, byHand.FrameBytes(), made.FrameBytes())
		require.Equal(t, made.AppendFrame(nil), append(byHand.AppendFrameHead(nil), data...))

		sealed := byHand
		sealed.Seal()
		require.Equal(t, made.AppendFrame(nil), sealed.AppendFrame(nil))
		require.Equal(t, made.Time, sealed.Time)
		require.Equal(t, len(data), cap(sealed.Data), "an append must not reach the caller's memory")
		if len(data) > 0 {
			require.Same(t, &data[0], &sealed.Data[0])
		}
	})
}

// TestTime: an entry has the same time before and after it is encoded, whatever time it was given.
func TestTime(t *testing.T) {
	now := time.Now()
	for _, c := range []struct{ given, want time.Time }{
		{now, now.UTC().Round(0)},
		{now.In(time.FixedZone("east", 3600)), now.UTC().Round(0)},
		{time.Unix(0, 1), time.Unix(0, 1).UTC()},
		{time.Unix(0, math.MaxInt64), time.Unix(0, math.MaxInt64).UTC()},
		{time.Unix(0, 0), time.Time{}},
		{time.Unix(0, -1), time.Time{}},
		{time.Unix(0, math.MaxInt64).Add(1), time.Time{}},
		{time.Date(9999, 1, 1, 0, 0, 0, 0, time.UTC), time.Time{}},
		{time.Time{}, time.Time{}},
	} {
		e := raft.Entry{Index: 1, Kind: raft.EntryNoop, Time: c.given}
		require.Len(t, e.AppendFrame(nil), e.FrameBytes(), c.given)
		e.Encode(nil)
		require.Equal(t, c.want, e.Time, c.given)
		got, _, err := raft.DecodeFrame(e.AppendFrame(nil))
		require.NoError(t, err)
		require.Equal(t, e, got)
	}
	for _, n := range []uint64{math.MaxInt64 + 1, math.MaxUint64} {
		_, ok := raft.DecodeTime(n)
		require.False(t, ok, "%d is the time of no entry", n)
	}
}

func TestMakeEntryCopiesTheData(t *testing.T) {
	data := []byte("hello")
	e, _ := raft.MakeEntry(nil, 1, 1, raft.EntryCommand, data)
	copy(data, "xxxxx")
	require.Equal(t, "hello", string(e.Data))
	// Appending to what an entry hands out must not run into its neighbour in the buffer.
	room := make([]byte, 0, 200)
	a, room := raft.MakeEntry(room, 1, 1, raft.EntryCommand, []byte("first"))
	b, _ := raft.MakeEntry(room, 1, 2, raft.EntryCommand, []byte("second"))
	_ = append(a.Data, "overrun, overrun, overrun, overrun"...)
	got, _, err := raft.DecodeFrame(b.AppendFrame(nil))
	require.NoError(t, err)
	require.Equal(t, "second", string(got.Data))
}

// TestFrameBytesOnDisk holds the format, which is the same on disk and wire.
func TestFrameBytesOnDisk(t *testing.T) {
	e, _ := raft.MakeEntry(nil, 2, 3, raft.EntryCommand, []byte("hi"))
	require.Equal(t, "13000000"+"e273904e"+"01"+"0200000000000000"+"0300000000000000"+"6869",
		hex.EncodeToString(e.AppendFrame(nil)))
	e.Time = time.Unix(1, 2)
	e.Encode(nil)
	require.Equal(t, "1b000000"+"a490b5e4"+"81"+"0200000000000000"+"0300000000000000"+
		"02ca9a3b00000000"+"6869", hex.EncodeToString(e.AppendFrame(nil)))
	require.Equal(t, uint32(0xe3069283), raft.Checksum([]byte("123456789")), "CRC-32C's check value")
}

func TestEveryFlippedBitOfAFrameIsDetected(t *testing.T) {
	for _, data := range []string{"", "x", "some more data"} {
		e := raft.Entry{Term: 5, Index: 77, Kind: raft.EntryConfiguration, Data: []byte(data)}
		if len(data) > 1 {
			e.Time = time.Unix(1, 2)
		}
		for _, trailing := range []int{0, 1, 1000} {
			for bit := range 8 * e.FrameBytes() {
				b := append(bytes.Clone(e.AppendFrame(nil)), make([]byte, trailing)...)
				b[bit/8] ^= 1 << (bit % 8)
				_, _, err := raft.DecodeFrame(b)
				require.ErrorIs(t, err, raft.ErrCorrupt, "bit %d, %d bytes follow", bit, trailing)
			}
		}
	}
}

func TestFrameCutOff(t *testing.T) {
	e, _ := raft.MakeEntry(nil, 5, 77, raft.EntryNoop, []byte("some data"))
	for n := range e.FrameBytes() {
		_, _, err := raft.DecodeFrame(e.AppendFrame(nil)[:n])
		require.ErrorIs(t, err, raft.ErrCorrupt, "%d bytes", n)
	}
}

// sealed returns a frame of these fields with a checksum that is right.
func sealed(size uint32, kind byte, index uint64, rest int) []byte {
	b := make([]byte, raft.MinFrame+rest)
	binary.LittleEndian.PutUint32(b, size)
	b[8] = kind
	binary.LittleEndian.PutUint64(b[17:], index)
	binary.LittleEndian.PutUint32(b[4:], raft.Checksum(b[8:]))
	return b
}

func TestFrameHostile(t *testing.T) {
	for name, b := range map[string][]byte{
		"size 0":         sealed(0, 1, 1, 0),
		"size too small": sealed(16, 1, 1, 0),
		"size too large": sealed(1<<30+18, 1, 1, 50),
		"size maximal":   sealed(1<<32-1, 1, 1, 50),
		"size negative":  sealed(1<<31, 1, 1, 50),
		"more than is":   sealed(17+51, 1, 1, 50),
		"kind 0":         sealed(17, 0, 1, 0),
		"kind 128":       sealed(17+8, 128, 1, 8),
		"no room for it": sealed(17+7, 129, 1, 7),
		"index 0":        sealed(17, 1, 0, 0),
		"zeros":          make([]byte, 100),
	} {
		_, n, err := raft.DecodeFrame(b)
		require.ErrorIs(t, err, raft.ErrCorrupt, name)
		require.Zero(t, n, name)
	}
	_, n, err := raft.DecodeFrame(sealed(17+50, 1, 1, 50))
	require.NoError(t, err, "the frames above are wrong in one thing only")
	require.Equal(t, raft.MinFrame+50, n)
	_, _, err = raft.DecodeFrame(sealed(17+50, 129, 1, 50))
	require.ErrorIs(t, err, raft.ErrCorrupt, "the time is zero")
}

func TestFrameOfALaterRelease(t *testing.T) {
	for _, b := range [][]byte{sealed(17, 6, 1, 0), sealed(17+8, 255, 1, 8)} {
		_, _, err := raft.DecodeFrame(b)
		require.ErrorIs(t, err, raft.ErrFormat)
		require.NotErrorIs(t, err, raft.ErrCorrupt)
	}
}

func FuzzDecodeFrame(f *testing.F) {
	e, _ := raft.MakeEntry(nil, 5, 77, raft.EntryCommand, []byte("some data"))
	f.Add(e.AppendFrame(nil))
	f.Add(sealed(1<<32-1, 1, 1, 50))
	f.Add(sealed(17, 3, 1, 0))
	e.Time = time.Unix(1, 2)
	f.Add(e.Encode(nil))
	f.Add(sealed(17+50, 129, 1, 50))
	f.Fuzz(func(t *testing.T, b []byte) {
		e, n, err := raft.DecodeFrame(b)
		if err != nil {
			require.NotEqual(t, errors.Is(err, raft.ErrCorrupt), errors.Is(err, raft.ErrFormat), err)
			return
		}
		require.Equal(t, b[:n], e.AppendFrame(nil))
		again := raft.Entry{Term: e.Term, Index: e.Index, Kind: e.Kind, Time: e.Time, Data: e.Data}
		require.Equal(t, b[:n], again.AppendFrame(nil), "an entry has one encoded form")
	})
}
