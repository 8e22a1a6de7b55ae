package grpctransport

import (
	"bytes"
	"fmt"

	"google.golang.org/grpc"
	"google.golang.org/grpc/mem"

	"github.com/jraft-go/jraft/internal/net/mesh"
	"github.com/jraft-go/jraft/raft"
)

// gRPC delivers a message only once all of it has arrived, so a large message on a slow link looks like a dead
// connection. A large frame is therefore sent in pieces, which the receiver acknowledges. Unlike counting bytes at
// the socket, this measures progress from end to end, through any proxy.

// pieceBytes is the size of the pieces into which a large frame is split. A piece and its headers fit into two HTTP/2
// frames.
const pieceBytes = mesh.LargeBytes

// These frame flags are specific to this transport. Package mesh defines the others.
const (
	// flagPiece marks a gRPC message that carries one piece of a large frame, instead of complete Raft messages.
	flagPiece = 8
	// flagLastPiece is set, in addition to flagPiece, on the final piece of a split frame.
	flagLastPiece = 16
)

// piece is a part of an encoded frame, to be sent.
type piece struct {
	// parts has the rest of the frame. The piece begins at the offset start in the first part.
	parts mem.BufferSlice
	start int
}

func sendPieces(stream grpc.ClientStream, f *mesh.Outgoing) error {
	frame := encodeFrame(f)
	defer frame.Free()
	for p := (&piece{parts: frame}); p != nil; p = p.next() {
		if err := stream.SendMsg(p); err != nil {
			return err
		}
	}
	return nil
}

// next returns the following piece, or nil if p is the last.
func (p *piece) next() *piece {
	start := p.start + pieceBytes
	for i, part := range p.parts {
		if start < part.Len() {
			return &piece{p.parts[i:], start}
		}
		start -= part.Len()
	}
	return nil
}

func (p *piece) encode() mem.BufferSlice {
	flags := byte(flagPiece)
	if p.next() == nil {
		flags |= flagLastPiece
	}
	data := append(make(mem.BufferSlice, 0, 8), mem.SliceBuffer{mesh.FrameVersion, flags})
	start, room := p.start, pieceBytes
	for _, part := range p.parts {
		n := min(part.Len()-start, room)
		data = append(data, part.Slice(start, start+n))
		start, room = 0, room-n
		if room == 0 {
			break
		}
	}
	return data
}

// assembly receives the frames of a stream, and reassembles those that arrive in pieces.
type assembly struct {
	frame  *mesh.Incoming
	reader frameReader
	pieces mem.BufferSlice // the pieces of the current frame received so far
	// kept is how many bytes of the current frame have been received so far.
	kept int
}

func (a *assembly) isPartial() bool { return len(a.pieces) > 0 }

func (a *assembly) read(data mem.BufferSlice) error {
	var head [mesh.FrameHeadBytes]byte
	data.CopyTo(head[:])
	isPiece, isLast := head[0] == mesh.FrameVersion && head[1]&flagPiece != 0,
		head[1]&flagLastPiece != 0
	size := data.Len() - mesh.FrameHeadBytes
	switch {
	case !isPiece && !a.isPartial():
		return a.decode(data)
	case !isPiece:
		return fmt.Errorf("%w: frame ends before its last piece", raft.ErrCorrupt)
	case size == 0 || size > pieceBytes || (size < pieceBytes && !isLast):
		return fmt.Errorf("%w: piece of %d bytes", raft.ErrCorrupt, size)
	case a.kept+size > mesh.MaxFrameBytes(a.frame.MaxMessageBytes):
		return fmt.Errorf("%w: frame of more than %d bytes; use the same WithMaxMessageBytes on all "+
			"members", raft.ErrTooLarge, mesh.MaxFrameBytes(a.frame.MaxMessageBytes))
	}
	a.keep(data)
	if !isLast {
		return nil
	}
	defer a.free()
	return a.decode(a.pieces)
}

func (a *assembly) decode(data mem.BufferSlice) error {
	a.reader.Reset(data)
	defer a.reader.Close()
	return a.frame.Decode(&a.reader, data.Len())
}

// frameReader implements [mesh.FrameReader] for a frame that is in gRPC's buffers.
type frameReader struct {
	mem.Reader
	// views is scratch space for Take.
	views [][]byte
}

// Take implements [mesh.FrameReader]. Unlike make, bytes.Join does not clear the memory that it then overwrites.
func (r *frameReader) Take(n int) ([]byte, error) {
	views, err := r.Peek(n, r.views[:0])
	if err != nil {
		return nil, err
	}
	b := bytes.Join(views, nil)
	clear(views)
	r.views = views
	_, err = r.Discard(n)
	return b, err
}

// keep stores one piece of a large frame, without the piece's header. It normally retains gRPC's buffers instead of
// copying. If the piece is spread over more than two buffers, it copies the data, because retaining partly filled
// buffers would waste memory.
func (a *assembly) keep(data mem.BufferSlice) {
	if len(data) > 2 || data[0].Len() <= mesh.FrameHeadBytes {
		data = mem.BufferSlice{data.MaterializeToBuffer(mem.DefaultBufferPool())}
		defer data.Free()
	}
	data[1:].Ref()
	a.pieces = append(append(a.pieces, data[0].Slice(mesh.FrameHeadBytes, data[0].Len())), data[1:]...)
	a.kept += data.Len() - mesh.FrameHeadBytes
}

func (a *assembly) free() {
	a.pieces.Free()
	clear(a.pieces)
	a.pieces, a.kept = a.pieces[:0], 0
}
