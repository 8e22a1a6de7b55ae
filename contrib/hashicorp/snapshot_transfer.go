//go:build go1.27

package raft

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	jraft "github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/snapshot"
)

// A SnapshotStore can only read and write a snapshot sequentially, and two reads of a snapshot need not return the
// same bytes. So the source keeps one stream open for each transfer, and the follower requests the chunks in order.
// It may request the most recent chunk again. A slow follower also repeats an earlier request as a keep-alive, and
// ignores the reply.

const (
	chunkBytes   = 1 << 20
	maxTransfers = 32
	transferIdle = time.Minute
)

// errPassedChunk means that a request is for a chunk before the most recent one. The transfer continues.
var errPassedChunk = errors.New("the transfer has passed that chunk")

// chunkRequest is a follower's request for the next chunk of a snapshot. It is encoded field by field, in little
// endian.
type chunkRequest struct {
	// Transfer is a random ID that is the same in all requests of one download.
	Transfer uint64
	Last     jraft.LogID
	Offset   int64
}

// chunkHead is the header of the reply to a chunkRequest. It is followed by the chunk's data, and by a checksum of
// both. An empty reply means that the sender does not have the snapshot, has dropped the transfer, or has passed the
// chunk.
//
// Some SnapshotStores can only provide a newer snapshot than the requested one. The sender signals that with a negative
// Offset in the first chunk: the first -Offset bytes of the data are then the newer [SnapshotMeta], as JSON.
type chunkHead struct {
	Offset, Total int64
	Time          uint64 // the time of the snapshot's last entry
}

// transfer is a snapshot that is being sent.
type transfer struct {
	idle *time.Timer

	mu      sync.Mutex
	closed  bool
	content io.ReadCloser // nil before the first chunk and after the last
	// head is the header of the chunk that was sent last.
	head  chunkHead
	next  int64
	reply []byte
}

type transfers struct {
	mu   sync.Mutex
	byID map[uint64]*transfer
}

// get returns the transfer with this id, and creates it if necessary. It returns nil if there are too many transfers.
func (ts *transfers) get(id uint64) *transfer {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	t := ts.byID[id]
	switch {
	case t != nil:
		t.idle.Reset(transferIdle)
	case len(ts.byID) < maxTransfers:
		if ts.byID == nil {
			ts.byID = map[uint64]*transfer{}
		}
		t = &transfer{idle: time.AfterFunc(transferIdle, func() { ts.close(id) })}
		ts.byID[id] = t
	}
	return t
}

func (ts *transfers) close(id uint64) {
	ts.mu.Lock()
	t := ts.byID[id]
	delete(ts.byID, id)
	ts.mu.Unlock()
	if t != nil {
		t.close()
	}
}

func (ts *transfers) closeAll() {
	ts.mu.Lock()
	all := ts.byID
	ts.byID = nil
	ts.mu.Unlock()
	for _, t := range all {
		t.close()
	}
}

func (t *transfer) close() {
	t.idle.Stop()
	t.mu.Lock()
	defer t.mu.Unlock()
	t.closed = true
	t.release()
}

func (t *transfer) release() {
	if t.content != nil {
		_ = t.content.Close() // a read-only stream loses nothing if Close fails
		t.content = nil
	}
}

func (s *snapshotStore) Serve(_ time.Duration, request, into []byte) ([]byte, error) {
	var r chunkRequest
	if n, err := binary.Decode(request, binary.LittleEndian, &r); err != nil || n != len(request) {
		return nil, fmt.Errorf("%w: a request of %d bytes for a snapshot", jraft.ErrCorrupt, len(request))
	}
	t := s.transfers.get(r.Transfer)
	if t == nil {
		return nil, fmt.Errorf("%w: %d snapshots are being sent", jraft.ErrBusy, maxTransfers)
	}
	reply, err := t.serve(s, r)
	if errors.Is(err, errPassedChunk) {
		return into[:0], nil
	}
	if err != nil {
		s.owner.Logger.Error("raft: a snapshot can't be sent, so another one is taken",
			"last", r.Last.String(), "error", err)
		s.setOutdated(true)
	}
	// Release the transfer at once if it has failed, or if the whole snapshot fits into the first chunk. If the
	// follower asks for the first chunk again, the snapshot is simply reopened.
	if reply == nil || (r.Offset == 0 && len(reply) < chunkBytes) {
		s.transfers.close(r.Transfer)
	}
	return append(into[:0], reply...), nil
}

// serve returns the reply to a request, or nil if the follower must restart the transfer.
func (t *transfer) serve(s *snapshotStore, r chunkRequest) ([]byte, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	var later []byte
	switch newest := s.current(); {
	case t.reply != nil && r.Offset == max(t.head.Offset, 0):
		return t.reply, nil
	case t.reply != nil && r.Offset < t.head.Offset:
		return nil, errPassedChunk
	case t.closed || r.Offset != t.next:
		return nil, nil
	case t.content == nil && r.Offset == 0 && r.Last == newest.Last:
		meta, content, err := s.open(newest)
		if err != nil {
			return nil, err
		}
		t.content, t.head = content, chunkHead{Total: meta.Size, Time: jraft.EncodeTime(newest.Time)}
		if meta.Index > uint64(r.Last.Index) {
			later, _ = json.Marshal(meta) // encoding this type can't fail
		}
	case t.content == nil:
		return nil, nil
	}
	t.head.Offset, t.reply = t.next-int64(len(later)), nil
	b, _ := binary.Append(nil, binary.LittleEndian, t.head) // encoding this type can't fail
	b = append(b, later...)
	at, n := len(b), int(min(chunkBytes, max(t.head.Total-t.next, 0)))
	b = slices.Grow(b, n+4)[:at+n]
	_, err := io.ReadFull(t.content, b[at:])
	t.next += int64(n)
	if err == nil && t.next >= t.head.Total {
		if _, end := io.ReadFull(t.content, make([]byte, 1)); end != io.EOF {
			err = fmt.Errorf("the snapshot does not end after its declared size of %d bytes (error: %v)", t.head.Total, end)
		}
		t.release()
	}
	if err != nil {
		t.closed = true
		return nil, err
	}
	t.reply = binary.LittleEndian.AppendUint32(b, jraft.Checksum(b))
	return t.reply, nil
}

func decodeChunk(reply []byte) (head chunkHead, data []byte, err error) {
	if len(reply) == 0 {
		return head, nil, snapshot.ErrGone
	}
	end := max(len(reply)-4, 0)
	at, err := binary.Decode(reply[:end], binary.LittleEndian, &head)
	if err != nil || jraft.Checksum(reply[:end]) != binary.LittleEndian.Uint32(reply[end:]) {
		return head, nil, fmt.Errorf("%w: a damaged chunk of a snapshot", jraft.ErrCorrupt)
	}
	return head, reply[at:end], nil
}

func (s *snapshotStore) Install(meta jraft.SnapshotMeta) (snapshot.Installation, error) {
	meta.State = meta.Last.Index
	return &installation{store: s, meta: meta, transfer: rand.Uint64(), begun: time.Now()}, nil
}

// installation is a snapshot that is being received.
type installation struct {
	store       *snapshotStore
	meta        jraft.SnapshotMeta
	transfer    uint64
	begun       time.Time
	writer      *snapshotWriter // nil before the first chunk
	received    atomic.Int64
	asked, done bool
	err         error
}

func (in *installation) NextRequest() ([]byte, bool) {
	if in.asked || in.done || in.err != nil {
		return nil, false
	}
	in.asked = true
	request := chunkRequest{in.transfer, in.meta.Last, in.Bytes()}
	b, _ := binary.Append(nil, binary.LittleEndian, request) // encoding this type can't fail
	return b, true
}

func (in *installation) HandleReply(_, reply []byte) error {
	in.asked, in.err = false, in.write(reply)
	return in.err
}

func (in *installation) write(reply []byte) error {
	head, data, err := decodeChunk(reply)
	if err != nil {
		return err
	}
	if head.Offset < 0 && head.Offset >= -int64(len(data)) && in.writer == nil {
		if err := in.switchToLaterState(data[:-head.Offset]); err != nil {
			return err
		}
		head.Offset, data = 0, data[-head.Offset:]
	}
	if head.Offset != in.Bytes() || int64(len(data)) != min(chunkBytes, head.Total-head.Offset) {
		return fmt.Errorf("%w: the reply is not the chunk at offset %d of the snapshot", jraft.ErrCorrupt, in.Bytes())
	}
	if in.writer == nil {
		in.meta.Time, _ = jraft.DecodeTime(head.Time)
		if in.writer, err = in.store.create(in.meta); err != nil {
			return err
		}
	}
	if _, err := in.writer.Write(data); err != nil {
		return err
	}
	in.done = in.received.Add(int64(len(data))) == head.Total
	return nil
}

func (in *installation) Retry([]byte) { in.asked = false }
func (in *installation) Err() error   { return in.err }
func (in *installation) Bytes() int64 { return in.received.Load() }
func (in *installation) Done() bool   { return in.done }

// switchToLaterState handles a sender that provides a newer snapshot than this member requested. The argument is the
// newer snapshot's SnapshotMeta as JSON. If it is valid, the installation continues with that snapshot.
func (in *installation) switchToLaterState(description []byte) error {
	var m SnapshotMeta
	if json.Unmarshal(description, &m) != nil || m.Index <= uint64(in.meta.Last.Index) ||
		m.Term < uint64(in.meta.Last.Term) {
		return fmt.Errorf("%w: an invalid description of a snapshot", jraft.ErrCorrupt)
	}
	term, err := optional(in.store.stable.GetUint64([]byte(keyTerm)))
	if err == nil && m.Term > term {
		err = fmt.Errorf("%w: the source sent a snapshot of term %d, which is later than this member's term", snapshot.ErrGone, m.Term)
	}
	if err == nil {
		in.meta, err = ourMeta(&m, nil)
	}
	return err
}

// Commit restores the FSM from the received snapshot, and only then hands the snapshot to the member, which
// acknowledges it and discards its log. The order matters, because some SnapshotStores make a received snapshot durable
// only in FSM.Restore.
func (in *installation) Commit() (jraft.SnapshotMeta, error) {
	if err := in.store.state.install(in.writer); err != nil {
		return jraft.SnapshotMeta{}, err
	}
	metrics.since(in.begun, "rpc", "installSnapshot")
	return in.writer.Commit()
}

func (in *installation) Close() error {
	if in.writer != nil {
		in.writer.Abort()
	}
	return nil
}
