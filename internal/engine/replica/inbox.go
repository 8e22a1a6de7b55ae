package replica

import (
	"sync"
	"sync/atomic"

	"github.com/jraft-go/jraft/internal/engine"
	"github.com/jraft-go/jraft/internal/member"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/snapshot"
)

// inbox is how all other goroutines reach the member. They append under a lock that is never held
// for long, and a turn takes everything at once.
type inbox struct {
	budget   *engine.Budget // for the messages of all members
	restored atomic.Int64   // see countedSnapshot

	mu     sync.Mutex
	slot   *engine.Slot // nil: the member gets no turns yet
	closed error        // why nothing is accepted any longer
	work   *work        // nil: there is none
}

// work is what a turn takes from the inbox.
type work struct {
	member.Inputs[*waiter]
	bulkBytes int             // see bulkBytes, of all messages
	tuner     *tuneCall       // of Inputs.Tune
	viewers   []chan struct{} // see Replica.viewAfterTurn
}

// spareWork has emptied work, so that only members with inputs hold buffers.
var spareWork = sync.Pool{New: func() any { return new(work) }}

// messageBytes is about what a message takes in memory, without its bulkBytes.
const messageBytes = 256

// charged returns what the messages count in the budget.
func (w *work) charged() int64 { return int64(w.bulkBytes + messageBytes*len(w.Messages)) }

const (
	maxInboxMessages = 8192
	maxInboxStreams  = 1024
	// maxInboxBulkBytes bounds the sum of bulkBytes. A single larger message is accepted if there is
	// no other.
	maxInboxBulkBytes = 64 << 20
)

// open lets the inbox wake the member, and does so.
func (in *inbox) open(slot *engine.Slot) {
	in.mu.Lock()
	in.slot = slot
	in.unlockAndWake()
}

// accept lets add change the work, or returns why nothing is accepted any longer.
func (in *inbox) accept(add func(*work)) error {
	in.mu.Lock()
	if err := in.closed; err != nil {
		in.mu.Unlock()
		return err
	}
	if in.work == nil {
		in.work = spareWork.Get().(*work)
	}
	add(in.work)
	in.unlockAndWake()
	return nil
}

// serve is [engine.Slot.Serve], for a member that may get no turns yet.
func (in *inbox) serve(input func()) {
	in.mu.Lock()
	slot := in.slot
	in.mu.Unlock()
	if slot == nil {
		input()
		return
	}
	slot.Serve(input)
}

// note is accept for news that means nothing to a member that has ended.
func (in *inbox) note(add func(*work)) { _ = in.accept(add) }

func (in *inbox) propose(c *waiter) error {
	return in.accept(func(w *work) { w.Commands = append(w.Commands, c) })
}

func (in *inbox) read(r *readCall) error {
	return in.accept(func(w *work) { w.Reads = append(w.Reads, &r.Read) })
}

func (in *inbox) admin(a member.AdminInput) error {
	return in.accept(func(w *work) { w.Admin = append(w.Admin, a) })
}

func (in *inbox) tune(t *tuneCall) error {
	tuning := t.forMember()
	return in.accept(func(w *work) { w.Tune, w.tuner = &tuning, t })
}

// receive accepts as many messages as there is room for, and returns how many it dropped. Raft
// tolerates lost messages.
func (in *inbox) receive(msgs []raft.Message) (dropped int) {
	dropped = len(msgs)
	in.note(func(w *work) {
		for i := range msgs {
			bytes := bulkBytes(&msgs[i])
			full := len(w.Messages) >= maxInboxMessages ||
				bytes > 0 && w.bulkBytes > 0 && w.bulkBytes+bytes > maxInboxBulkBytes
			if !full && in.budget.Take(w.charged(), int64(bytes+messageBytes)) {
				w.Messages = append(w.Messages, msgs[i])
				w.bulkBytes += bytes
				dropped--
			}
		}
	})
	return dropped
}

// addStreamEvent records an event after the messages that came before it. If there is no room for
// it, the core goes by its timeouts.
func (in *inbox) addStreamEvent(input member.StreamInput, peer raft.PeerID) {
	in.note(func(w *work) {
		if len(w.Streams) < maxInboxStreams {
			w.AddStreamEvent(input, peer)
		}
	})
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

func (in *inbox) addFetched(f member.Fetched) {
	in.note(func(w *work) { w.Fetched = append(w.Fetched, f) })
}

// SnapshotSaved implements snapshotter.Listener.
func (in *inbox) SnapshotSaved(meta raft.SnapshotMeta) {
	in.note(func(w *work) { w.AddSaved(meta) })
}

// InstallProgress implements snapshotter.Listener.
func (in *inbox) InstallProgress(last raft.LogID, bytes int64) {
	in.note(func(w *work) { w.Installing = member.InstallProgress{Last: last, Bytes: bytes} })
}

// InstallEnded implements snapshotter.Listener.
func (in *inbox) InstallEnded(meta raft.SnapshotMeta, reader snapshot.Reader) (taken bool) {
	if reader != nil {
		reader = countedSnapshot{reader, &in.restored}
	}
	end := member.InstallEnd{Meta: meta, Reader: reader}
	return in.accept(func(w *work) { w.Installed = append(w.Installed, end) }) == nil
}

// poke gets the member a turn, because something outside the inbox has changed that it reads.
func (in *inbox) poke() {
	in.mu.Lock()
	in.unlockAndWake()
}

func (in *inbox) unlockAndWake() {
	slot := in.slot
	in.mu.Unlock()
	if slot != nil {
		slot.Wake()
	}
}

// take returns all the work. The caller gives it to spareWork once it is empty.
func (in *inbox) take() *work {
	in.mu.Lock()
	w := in.work
	in.work = nil
	in.mu.Unlock()
	if w == nil {
		return spareWork.Get().(*work)
	}
	in.budget.Release(w.charged())
	w.bulkBytes = 0
	return w
}

// close makes the inbox refuse everything from now on.
func (in *inbox) close(cause error) {
	in.mu.Lock()
	in.closed = cause
	in.mu.Unlock()
}
