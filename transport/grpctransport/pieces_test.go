package grpctransport

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/mem"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/internal/net/mesh"
	"github.com/jraft-go/jraft/internal/net/mesh/meshtest"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

func TestPiecesAreReassembled(t *testing.T) {
	overhead := mesh.FrameHeadBytes + lengthBytes + transport.EncodedBytes(&meshtest.Bulk(0)[0])
	largest := mesh.MaxFrameBytes(1 << 20)
	for _, size := range []int{pieceBytes + 1, 2*pieceBytes - 1, 2 * pieceBytes, largest} {
		data := make([]byte, size-overhead)
		_, _ = rand.NewChaCha8([32]byte{}).Read(data)
		e, _ := raft.MakeEntry(nil, 7, 1, raft.EntryCommand, data)
		m := meshtest.MessageTo("g", &message.AppendEntries{Entries: []raft.Entry{e}})
		frame := encodeFrame(&mesh.Outgoing{Flags: flagPing, Msgs: []raft.Message{m}, Bytes: size})
		require.Equal(t, size, frame.Len())
		a := assembly{frame: &mesh.Incoming{MaxMessageBytes: 1 << 20}}
		for p := (&piece{parts: frame}); p != nil; p = p.next() {
			require.Equal(t, p.start > 0, a.isPartial())
			require.NoError(t, a.read(p.encode()))
		}
		require.False(t, a.isPartial())
		require.EqualValues(t, flagPing, a.frame.Flags)
		require.Equal(t, data, a.frame.Msgs[0].Body.(*message.AppendEntries).Entries[0].Data)
	}
}

func rawPiece(flags byte, size int, content ...byte) mem.BufferSlice {
	b := make(mem.SliceBuffer, size)
	copy(b, content)
	return mem.BufferSlice{mem.SliceBuffer{mesh.FrameVersion, flags}, b}
}

func TestWrongPiecesEndTheStream(t *testing.T) {
	full := rawPiece(flagPiece, pieceBytes)
	for want, frames := range map[string][]mem.BufferSlice{
		"piece of 1 bytes":      {rawPiece(flagPiece, 1)},
		"piece of 0 bytes":      {full, rawPiece(flagPiece|flagLastPiece, 0)},
		"before its last piece": {full, rawPiece(flagPing, 0)},
		"WithMaxMessageBytes": slices.Repeat([]mem.BufferSlice{full},
			mesh.MaxFrameBytes(0)/pieceBytes+1),
	} {
		a := assembly{frame: new(mesh.Incoming)}
		for _, f := range frames[:len(frames)-1] {
			require.NoError(t, a.read(f))
		}
		require.ErrorContains(t, a.read(frames[len(frames)-1]), want)
	}
}

// FuzzPieces: whatever frames follow each other, the receiver holds no more than the largest one.
func FuzzPieces(f *testing.F) {
	f.Add([]byte{flagPiece, 0, flagPiece | flagLastPiece, 1}, []byte{mesh.FrameVersion, 0})
	f.Add(slices.Repeat([]byte{flagPiece, 0}, 40), []byte{})
	f.Fuzz(func(t *testing.T, script, content []byte) {
		a := assembly{frame: &mesh.Incoming{MaxMessageBytes: 1 << 20}}
		defer a.free()
		for ; len(script) >= 2; script = script[2:] {
			size := []int{pieceBytes, len(content), pieceBytes + 1}[script[1]%3]
			if a.read(rawPiece(script[0], size, content...)) != nil {
				return
			}
			require.LessOrEqual(t, a.pieces.Len(), mesh.MaxFrameBytes(a.frame.MaxMessageBytes))
		}
	})
}
