package node

import (
	"fmt"
	"time"

	"github.com/jraft-go/jraft/internal/engine/replica"
	"github.com/jraft-go/jraft/internal/operate/notice"
	"github.com/jraft-go/jraft/raft"
)

// HostStatus is what a [Host] knows about itself at one moment. [Node.Status] has the details of a
// group, and [Host.Health] says what is wrong.
type HostStatus struct {
	ID      raft.PeerID
	Cluster string
	Addr    string // the transport's address

	// Drained is set if an operator has asked to move all replicas off this process. Package placement then puts none
	// here, and you should start no new group here. Retired is set if that request is permanent.
	Drained, Retired bool

	// Each group of the Host is counted in exactly one of Running, Failed and Unstarted.
	Running int
	// Failed counts the groups whose member on this Host has failed, see [Node.Err].
	Failed int
	// Unstarted counts the groups that are on disk, but have not been started or have been stopped.
	Unstarted int

	// Leading, Leaderless and Sleeping count subsets of the running groups.
	Leading int
	// Leaderless counts the groups whose member on this Host knows no leader.
	Leaderless int
	Sleeping   int

	// PendingBytes is the size of the unfinished commands of all groups; see [Status].
	PendingBytes int64
	PendingReads int
	// Lag measures overload: it is how long the Host's oldest unfinished task has been waiting for the CPU or the disk.
	Lag time.Duration
	// LogBytes is the size of the shared log. LiveLogBytes is the size of the entries in it that groups still need.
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

// Status counts the groups. It wakes no group, sends no message, and does not wait. Its cost grows with the number of
// groups: call it for each scrape, not for each request.
func (h *Host) Status() HostStatus {
	usage := h.runtime.Log().Usage()
	out := HostStatus{
		ID: h.opts.ID, Cluster: h.opts.Cluster, Addr: h.opts.Transport.Addr(), Fault: h.Err(),
		Lag: h.runtime.Engine().Lag(), LogBytes: usage.Bytes, LiveLogBytes: usage.LiveBytes,
	}
	state := h.runtime.Board().State(h.opts.ID)
	out.Drained, out.Retired = state != notice.Active, state == notice.Retired
	for _, r := range h.runtime.Every() {
		switch {
		case r != nil && r.Err() != nil:
			out.Failed++
		case r == nil || !r.Running():
			out.Unstarted++
		default:
			out.countRunning(r.Status())
		}
	}
	return out
}

func (h *HostStatus) countRunning(s replica.Status) {
	h.Running++
	h.PendingBytes += s.PendingBytes
	h.PendingReads += s.PendingReads
	if Role(s.View.Role) == Leader {
		h.Leading++
	}
	if s.View.Leader.ID == "" {
		h.Leaderless++
	}
	if s.View.Asleep {
		h.Sleeping++
	}
}
