package node

import (
	"fmt"
	"time"

	"github.com/jraft-go/jraft/internal/engine/replica"
	"github.com/jraft-go/jraft/internal/operate/health"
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

// GroupState is a [Health] in one word. Later releases may add states.
type GroupState string

// The states of a group, as one of its members sees it.
const (
	GroupOK GroupState = health.OK
	// GroupUnconfirmed means that no problem is known, but some member has not yet been observed to work, as just after
	// an election or a restart.
	GroupUnconfirmed GroupState = health.Unconfirmed
	// GroupRemoved means that this member was removed from the group.
	GroupRemoved GroupState = health.Removed
	// GroupDegraded means that the group has a problem, but still commits.
	GroupDegraded GroupState = health.Degraded
	// GroupUnstarted means that this member's data is on disk, but the member is not running.
	GroupUnstarted GroupState = health.Unstarted
	// GroupUnavailable means that commands which are submitted to this member can't complete.
	GroupUnavailable GroupState = health.Unavailable
)

// State summarizes the health in one word.
func (h Health) State() GroupState {
	state := health.OK
	if len(h.Unconfirmed) > 0 {
		state = health.Unconfirmed
	}
	for _, f := range h.Problems {
		state = health.Worse(state, health.StateWith(f.Kind))
	}
	return GroupState(state)
}

// HostHealth summarizes the [Health] of the groups that a [Host] leads, and of its replicas in other groups. Its size
// does not grow with the number of groups.
//
// It is safe to stop any one process if all processes report OK, and none reports zero fault tolerance (Spare == 0).
type HostHealth struct {
	// CanCommit is set if all groups on this Host are running and available, and those that the Host leads can commit
	// entries.
	CanCommit bool
	// Spare is how many more voter failures every group led by this Host can survive, or -1 if it leads none. See
	// [Health].Spare.
	Spare int
	// Ready is meant for readiness probes. It is set if the Host is running, and at least half of its replicas have
	// applied every write that was acknowledged more than five election timeouts ago. If it required all replicas, one
	// broken group would make a load balancer drop every process.
	Ready bool
	// Groups counts the groups in each state. Every state is in the map, even if its count is 0.
	Groups map[GroupState]int
	// Problems and Warnings list the findings of all groups, the most severe first. Findings with the same Member and
	// Kind are merged into one item.
	Problems, Warnings []HostFinding
}

// OK reports whether the Host's groups can commit, no problem was found, and no member's health is still unknown (see
// [GroupUnconfirmed]).
func (h HostHealth) OK() bool {
	return h.CanCommit && len(h.Problems) == 0 && h.Groups[GroupUnconfirmed] == 0
}

// HostFinding is a health problem or warning, merged across all groups of a Host that report it. Its Text describes the
// group Examples[0].
type HostFinding struct {
	Finding
	Groups   int            // the number of affected groups
	Examples []raft.GroupID // the first few affected groups, by id
}

// String returns the affected groups and the finding in one line.
func (f HostFinding) String() string {
	return health.Summary{
		Finding: health.Finding(f.Finding), Groups: f.Groups, Examples: f.Examples,
	}.String()
}

// Health returns the health of the Host's groups. Like [Host.Status], it does not wake quiescent groups, and its cost
// grows with the number of groups.
func (h *Host) Health() HostHealth {
	out := HostHealth{CanCommit: h.runtime.Runs(), Ready: h.runtime.KeepsUp(), Spare: -1, Groups: map[GroupState]int{}}
	for _, state := range health.States {
		out.Groups[GroupState(state)] = 0
	}
	var problems, warnings health.Tally
	unstarted := Health{Problems: []Finding{Finding(health.NotStarted(h.opts.ID))}}
	for g, r := range h.runtime.Every() {
		n, v := nodeOf(r), unstarted
		if n != nil {
			v = n.Health()
		}
		out.count(&v)
		for _, f := range v.Problems {
			problems.Add(g, health.Finding(f))
		}
		for _, f := range v.Warnings {
			warnings.Add(g, health.Finding(f))
		}
	}
	out.Problems, out.Warnings = hostFindings(&problems), hostFindings(&warnings)
	return out
}

// ListenerError returns why the Host's transport has stopped accepting connections, if the transport reports that. The
// process should then be restarted. Unlike [Host.Health], its cost does not depend on the number of groups.
func (h *Host) ListenerError() error { return replica.ListenerError(h.opts.Transport) }

func (h *HostHealth) count(v *Health) {
	state := v.State()
	h.Groups[state]++
	if state == GroupUnavailable || state == GroupUnstarted || (v.Leads && !v.CanCommit) {
		h.CanCommit = false
	}
	if v.Leads && (h.Spare < 0 || v.Spare < h.Spare) {
		h.Spare = v.Spare
	}
}

func hostFindings(t *health.Tally) (out []HostFinding) {
	for _, s := range t.Summaries() {
		out = append(out, HostFinding{Finding(s.Finding), s.Groups, s.Examples})
	}
	return out
}
