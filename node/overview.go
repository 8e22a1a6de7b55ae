package node

import (
	"fmt"
	"iter"
	"time"

	"github.com/jraft-go/jraft/internal/notice"
	"github.com/jraft-go/jraft/raft"
)

// HostStatus is what a [Host] knows about itself at one moment. [Node.Status] has the details of a
// group, and [Host.Health] says what is wrong.
type HostStatus struct {
	ID      raft.PeerID
	Cluster string
	Addr    string // of the transport

	// Drained: an operator has drained this process, so package placement gives it no replicas. Start
	// no new group on it. Retired: it is drained for good.
	Drained, Retired bool

	// Each group of the Host counts in one of these three.
	Running   int
	Failed    int // see [Node.Err]
	Unstarted int // stored, but not started, or stopped since

	// These count running groups.
	Leading    int
	Leaderless int // this member knows no leader
	Sleeping   int

	PendingBytes int64 // of all groups, see [Status]
	PendingReads int
	// Lag is for how long the oldest unfinished work of the Host has waited for the CPU or the disk.
	Lag time.Duration
	// LogBytes is the size of the shared log, and LiveLogBytes that of the entries that groups need.
	LogBytes, LiveLogBytes int64

	// Fault is why the whole Host has failed. It is nil while it runs, and after Stop.
	Fault error
}

// String returns the status in one line.
func (s HostStatus) String() string {
	text := fmt.Sprintf("%s running=%d leading=%d sleeping=%d leaderless=%d failed=%d unstarted=%d",
		s.ID, s.Running, s.Leading, s.Sleeping, s.Leaderless, s.Failed, s.Unstarted)
	if s.Fault != nil {
		text += fmt.Sprintf(" fault=%q", s.Fault)
	}
	return text
}

// Status counts the groups. It wakes none, sends no message, and does not wait. Its time grows with
// the number of groups: call it for each scrape, not for each request.
func (h *Host) Status() HostStatus {
	usage := h.store.Usage()
	out := HostStatus{
		ID: h.opts.ID, Cluster: h.opts.Cluster, Addr: h.opts.Transport.Addr(), Fault: h.Err(),
		Lag: h.engine.Lag(), LogBytes: usage.Bytes, LiveLogBytes: usage.LiveBytes,
	}
	state := h.board().State(h.opts.ID)
	out.Drained, out.Retired = state != notice.Active, state == notice.Retired
	for _, n := range h.everyGroup() {
		switch {
		case n != nil && n.Err() != nil:
			out.Failed++
		case n == nil || n.life.Err() != nil:
			out.Unstarted++
		default:
			out.countRunning(n)
		}
	}
	return out
}

func (h *HostStatus) countRunning(n *Node) {
	s := n.Status()
	h.Running++
	h.PendingBytes += s.PendingBytes
	h.PendingReads += s.PendingReads
	if s.Role == Leader {
		h.Leading++
	}
	if s.Leader.ID == "" {
		h.Leaderless++
	}
	if s.Sleeping {
		h.Sleeping++
	}
}

// runs reports whether the Host has neither failed nor begun to stop.
func (h *Host) runs() bool {
	h.mu.RLock()
	defer h.mu.RUnlock()
	return h.refusal == nil
}

// everyGroup returns the groups in the order of their ids, with nil for one that was not started.
func (h *Host) everyGroup() iter.Seq2[raft.GroupID, *Node] {
	return func(yield func(raft.GroupID, *Node) bool) {
		for g := range h.Stored() {
			if n, _ := h.Group(g); !yield(g, n) {
				return
			}
		}
	}
}
