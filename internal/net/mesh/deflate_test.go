package mesh

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/net/mesh/meshtest"
	"github.com/jraft-go/jraft/raft"
)

// compressFrame returns the next frame of c's stream.
func compressFrame(c *frameCompressor, msgs []raft.Message) []byte {
	f := Outgoing{Msgs: msgs}
	f.Bytes = len(f.appendMessages(nil, nil))
	c.compress(&f)
	defer f.release()
	return f.Append(nil)
}

func isCompressed(frame []byte) bool { return frame[1]&flagCompressed != 0 }

func (f *Incoming) decodeNext(frame []byte) error {
	f.Msgs, f.malformed = nil, 0
	return f.Decode(bytes.NewReader(frame), len(frame))
}

// Commands repeat parts of earlier ones, including those that were sent uncompressed, which the receiver does not remember.
func TestMixOfCompressedAndPlainFramesArrivesIntact(t *testing.T) {
	chance, noise := rand.New(rand.NewPCG(1, 1)), meshtest.Noise(3*historyBytes)
	c, in := newFrameCompressor(), Incoming{MaxMessageBytes: 1 << 20, inflater: new(inflater)}
	frames := map[bool]int{}
	for range 200 {
		part := noise[:chance.IntN(len(noise)>>chance.IntN(12))]
		msgs := meshtest.Command(append(make([]byte, 1+len(part)*chance.IntN(2)), part...))
		frame := compressFrame(c, msgs)
		require.NoError(t, in.decodeNext(frame))
		require.Equal(t, msgs, in.Msgs)
		require.LessOrEqual(t, len(in.inflater.history), historyBytes)
		frames[isCompressed(frame)]++
	}
	require.Greater(t, min(frames[true], frames[false]), 20)
}

func TestCompressionBacksOffAndResumes(t *testing.T) {
	c, noise, attempts := newFrameCompressor(), meshtest.Command(meshtest.Noise(2000)), 0
	for range 500 {
		if c.skip == 0 {
			attempts++
		}
		require.Equal(t, (&Outgoing{Msgs: noise}).Append(nil), compressFrame(c, noise))
	}
	require.Less(t, attempts, 20)
	for range maxSkippedFrames {
		compressFrame(c, meshtest.Bulk(2000))
	}
	require.False(t, isCompressed(compressFrame(c, noise)))
	require.True(t, isCompressed(compressFrame(c, meshtest.Bulk(2000))), "one failure skips nothing")
}

func TestHugeFrameIsNotCompressed(t *testing.T) {
	for bytes, want := range map[int]bool{2000: true, maxCompressedBytes + 1: false} {
		// Bytes is only an upper bound, so the test needs no huge message.
		f := Outgoing{Msgs: meshtest.Bulk(1000), Bytes: bytes}
		newFrameCompressor().compress(&f)
		require.Equal(t, want, f.compressed != nil)
		f.release()
	}
}

func TestFrameThatExpandsBeyondTheLimitIsRefused(t *testing.T) {
	decode := func(frame []byte) error {
		in := Incoming{MaxMessageBytes: 16 << 10, inflater: new(inflater)}
		require.Less(t, len(frame), in.MaxMessageBytes)
		err := in.decodeNext(frame)
		require.Empty(t, in.Msgs)
		return err
	}
	require.ErrorContains(t, decode(compressFrame(newFrameCompressor(), meshtest.Bulk(16<<10))), "announces a message")

	huge := compressFrame(newFrameCompressor(), meshtest.Bulk(frameBytes))
	require.ErrorIs(t, decode(huge), raft.ErrTooLarge)
	binary.LittleEndian.PutUint32(huge[FrameHeadBytes:], 1000)
	require.ErrorContains(t, decode(huge), "does not end after the 1000 bytes")
}

// Whichever bit of a frame flips, the stream either ends or delivers the repeated command intact.
func TestDamagedFrameSpoilsNoLaterOne(t *testing.T) {
	c, command := newFrameCompressor(), meshtest.Command(append(meshtest.Noise(100), make([]byte, 500)...))
	first, repeated := compressFrame(c, command), compressFrame(c, command)
	require.True(t, isCompressed(first) && isCompressed(repeated))
	for bit := range 8 * len(first) {
		damaged := slices.Clone(first)
		damaged[bit/8] ^= 1 << (bit % 8)
		in := Incoming{MaxMessageBytes: 1 << 10, inflater: new(inflater)}
		if in.decodeNext(damaged) != nil {
			continue
		}
		require.NoError(t, in.decodeNext(repeated), "bit %d", bit)
		require.Equal(t, command, in.Msgs, "bit %d", bit)
	}
}

// The blocks were made by zlib. The second piece refers to the first.
func TestCompressedFormatIsStable(t *testing.T) {
	var in inflater
	for _, piece := range []string{"0e0000004a2c2848cd4b5148cd2b29ca4c2d06000000ffff", "0e0000004a44e101000000ffff"} {
		compressed, err := hex.DecodeString(piece)
		require.NoError(t, err)
		data, err := in.decompress(nil, compressed, 100)
		require.NoError(t, err)
		require.Equal(t, "append entries", string(data))
	}
}

func FuzzCompressedFrames(f *testing.F) {
	c := newFrameCompressor()
	first, second := compressFrame(c, meshtest.Bulk(300)), compressFrame(c, meshtest.Bulk(400))
	f.Add(first[FrameHeadBytes:], second[FrameHeadBytes:])
	f.Add(first[FrameHeadBytes:20], []byte{})
	f.Fuzz(func(t *testing.T, first, second []byte) {
		in := Incoming{MaxMessageBytes: 1 << 10, inflater: new(inflater)}
		for _, compressed := range [][]byte{first, second} {
			if in.decodeNext(append([]byte{FrameVersion, flagCompressed}, compressed...)) != nil {
				return
			}
			require.Zero(t, in.malformed)
			require.LessOrEqual(t, len((&Outgoing{Msgs: in.Msgs}).Append(nil)), MaxFrameBytes(in.MaxMessageBytes))
			require.LessOrEqual(t, len(in.inflater.history), historyBytes)
		}
	})
}

func FuzzCompressedReply(f *testing.F) {
	const limit = 1 << 10
	for _, reply := range [][]byte{nil, make([]byte, limit), make([]byte, limit+1), meshtest.Noise(200)} {
		encoded, _ := encodeReply(reply)
		f.Add(reply)
		f.Add(slices.Clone(encoded))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		reply, err := decodeReply(nil, data, limit)
		require.True(t, err == nil || errors.Is(err, raft.ErrCorrupt) || errors.Is(err, raft.ErrTooLarge), err)
		require.LessOrEqual(t, len(reply), max(limit, len(data)))

		encoded, release := encodeReply(data)
		defer release()
		require.LessOrEqual(t, len(encoded), replyHeadBytes+len(data))
		reply, err = decodeReply(encoded, encoded, len(data))
		require.NoError(t, err)
		require.True(t, bytes.Equal(data, reply))
	})
}
