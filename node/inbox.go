package node

import (
	"sync"
	"time"

	"github.com/jraft-go/jraft/internal/core"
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

// work is what the loop takes from the inbox. Where only the newest value matters there is no list.
type work struct {
	proposals []*waiter
	reads     []*readCall
	messages  []raft.Message
	bulkBytes int           // see bulkBytes, of all messages
	streams   []streamEvent // between messages
	admin     []*adminCall
	resets    []*resetCall
	fetched   []fetched
	written   uint64 // the highest write number that is durable

	saved      raft.SnapshotMeta // the newest snapshot of this member's own state; zero: none since
	installing installProgress
	installed  []installEnd // the core has one install at a time, so there are never many
}

// installProgress is how much of a snapshot was received.
type installProgress struct {
	last  raft.LogID // identifies the snapshot; zero: no news
	bytes int64
}

// installEnd says that a snapshot was received, or is not available.
type installEnd struct {
	meta   raft.SnapshotMeta
	reader snapshot.Reader // keeps the snapshot from being removed; nil: not available
}

// streamEvent is what the transport has said of a peer's stream, after some of the messages.
type streamEvent struct {
	after int // messages
	input streamInput
	peer  raft.PeerID
}

// streamInput is the method that tells the core.
type streamInput func(*core.Core, time.Duration, raft.PeerID)

// fetched is the answer to a core.Fetch.
type fetched struct {
	core.Fetch
	entries []raft.Entry
	err     error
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

func (in *inbox) propose(w *waiter) error { return accept(in, &in.work.proposals, w) }

func (in *inbox) read(r *readCall) error { return accept(in, &in.work.reads, r) }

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
		full := len(in.work.messages) >= maxInboxMessages ||
			bytes > 0 && in.work.bulkBytes > 0 && in.work.bulkBytes+bytes > maxInboxBulkBytes
		if full {
			dropped++
			continue
		}
		in.work.messages = append(in.work.messages, msgs[i])
		in.work.bulkBytes += bytes
	}
	in.unlockAndWake()
	return dropped
}

// addStreamEvent notes an event after the messages that came before it. If there is no room for
// it, the core goes by its timeouts.
func (in *inbox) addStreamEvent(input streamInput, peer raft.PeerID) {
	in.mu.Lock()
	if w := &in.work; in.closed == nil && len(w.streams) < maxInboxStreams {
		w.streams = append(w.streams, streamEvent{len(w.messages), input, peer})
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
	in.work.fetched = append(in.work.fetched, fetched{f, entries, err})
	in.unlockAndWake()
}

func (in *inbox) setWritten(seq uint64) {
	in.mu.Lock()
	in.work.written = seq
	in.unlockAndWake()
}

// SnapshotSaved implements snapshotter.Listener.
func (in *inbox) SnapshotSaved(meta raft.SnapshotMeta) {
	in.mu.Lock()
	if meta.Last.Index >= in.work.saved.Last.Index {
		in.work.saved = meta
	}
	in.unlockAndWake()
}

// InstallProgress implements snapshotter.Listener.
func (in *inbox) InstallProgress(last raft.LogID, bytes int64) {
	in.mu.Lock()
	in.work.installing = installProgress{last, bytes}
	in.unlockAndWake()
}

// InstallEnded implements snapshotter.Listener.
func (in *inbox) InstallEnded(meta raft.SnapshotMeta, reader snapshot.Reader) (taken bool) {
	return accept(in, &in.work.installed, installEnd{meta, reader}) == nil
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

// take moves everything into w, and leaves the memory of w's slices to the inbox.
func (in *inbox) take(w *work) {
	clear(w.proposals)
	clear(w.reads)
	clear(w.messages)
	clear(w.streams)
	clear(w.admin)
	clear(w.resets)
	clear(w.fetched)
	clear(w.installed)
	in.mu.Lock()
	in.work, *w = work{
		proposals: w.proposals[:0], reads: w.reads[:0], messages: w.messages[:0],
		streams: w.streams[:0], admin: w.admin[:0], resets: w.resets[:0],
		fetched: w.fetched[:0], installed: w.installed[:0],
	}, in.work
	in.awake = false
	in.mu.Unlock()
}

// close makes the inbox refuse everything from now on.
func (in *inbox) close(cause error) {
	in.mu.Lock()
	in.closed = cause
	in.mu.Unlock()
}
