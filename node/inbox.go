package node

import (
	"sync"

	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/internal/member"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/snapshot"
)

// inbox is how all other goroutines reach the loop. They append under a lock that is never held for
// long. The loop takes everything at once and returns the emptied slices of the last time.
type inbox struct {
	wake chan struct{} // capacity 1

	mu     sync.Mutex
	awake  bool  // the loop was woken and has not taken yet
	closed error // why nothing is accepted any longer
	work   work
}

// work is what the loop takes from the inbox.
type work struct {
	member.Inputs[*waiter]
	bulkBytes int // see bulkBytes, of all messages
	resets    []*resetCall
	tunes     []*tuneCall
}

const (
	maxInboxMessages = 8192
	maxInboxStreams  = 1024
	// maxInboxBulkBytes bounds the sum of bulkBytes. A single larger message is accepted if there is
	// no other.
	maxInboxBulkBytes = 64 << 20
)

// accept appends to one of the lists of in.work, or returns why nothing is accepted any longer.
func accept[T any](in *inbox, list *[]T, one T) error {
	in.mu.Lock()
	if in.closed != nil {
		in.mu.Unlock()
		return in.closed
	}
	*list = append(*list, one)
	in.unlockAndWake()
	return nil
}

func (in *inbox) propose(w *waiter) error { return accept(in, &in.work.Commands, w) }

func (in *inbox) read(r *readCall) error { return accept(in, &in.work.Reads, &r.Read) }

func (in *inbox) reset(r *resetCall) error { return accept(in, &in.work.resets, r) }

// receive accepts as many messages as there is room for, and returns how many it dropped. Raft
// tolerates lost messages.
func (in *inbox) receive(msgs []raft.Message) (dropped int) {
	in.mu.Lock()
	if in.closed != nil {
		in.mu.Unlock()
		return len(msgs)
	}
	for i := range msgs {
		bytes := bulkBytes(&msgs[i])
		full := len(in.work.Messages) >= maxInboxMessages ||
			bytes > 0 && in.work.bulkBytes > 0 && in.work.bulkBytes+bytes > maxInboxBulkBytes
		if full {
			dropped++
			continue
		}
		in.work.Messages = append(in.work.Messages, msgs[i])
		in.work.bulkBytes += bytes
	}
	in.unlockAndWake()
	return dropped
}

// addStreamEvent notes an event after the messages that came before it. If there is no room for
// it, the core goes by its timeouts.
func (in *inbox) addStreamEvent(input member.StreamInput, peer raft.PeerID) {
	in.mu.Lock()
	if w := &in.work; in.closed == nil && len(w.Streams) < maxInboxStreams {
		w.AddStreamEvent(input, peer)
	}
	in.unlockAndWake()
}

// bulkBytes returns the size of the entries or commands in a message. Other messages are small.
func bulkBytes(m *raft.Message) (bytes int) {
	switch b := m.Body.(type) {
	case *message.AppendEntries:
		for i := range b.Entries {
			bytes += b.Entries[i].FrameBytes()
		}
	case *message.Propose:
		for i := range b.Commands {
			bytes += raft.FrameHead + len(b.Commands[i].Data)
		}
	}
	return bytes
}

func (in *inbox) addFetched(f core.Fetch, entries []raft.Entry, err error) {
	in.mu.Lock()
	in.work.Fetched = append(in.work.Fetched, member.Fetched{Fetch: f, Entries: entries, Err: err})
	in.unlockAndWake()
}

func (in *inbox) setWritten(seq uint64) {
	in.mu.Lock()
	in.work.Written = seq
	in.unlockAndWake()
}

// SnapshotSaved implements snapshotter.Listener.
func (in *inbox) SnapshotSaved(meta raft.SnapshotMeta) {
	in.mu.Lock()
	in.work.AddSaved(meta)
	in.unlockAndWake()
}

// InstallProgress implements snapshotter.Listener.
func (in *inbox) InstallProgress(last raft.LogID, bytes int64) {
	in.mu.Lock()
	in.work.Installing = member.InstallProgress{Last: last, Bytes: bytes}
	in.unlockAndWake()
}

// InstallEnded implements snapshotter.Listener.
func (in *inbox) InstallEnded(meta raft.SnapshotMeta, reader snapshot.Reader) (taken bool) {
	return accept(in, &in.work.Installed, member.InstallEnd{Meta: meta, Reader: reader}) == nil
}

// poke wakes the loop, because a number outside the inbox has changed that the loop reads.
func (in *inbox) poke() {
	in.mu.Lock()
	in.unlockAndWake()
}

func (in *inbox) unlockAndWake() {
	wake := !in.awake
	in.awake = true
	in.mu.Unlock()
	if !wake {
		return
	}
	select {
	case in.wake <- struct{}{}:
	default: // the loop took the work, but not yet the last wake-up
	}
}

// take moves everything into w, which must be empty, and leaves its memory to the inbox.
func (in *inbox) take(w *work) {
	w.bulkBytes = 0
	in.mu.Lock()
	in.work, *w = *w, in.work
	in.awake = false
	in.mu.Unlock()
}

// close makes the inbox refuse everything from now on.
func (in *inbox) close(cause error) {
	in.mu.Lock()
	in.closed = cause
	in.mu.Unlock()
}
