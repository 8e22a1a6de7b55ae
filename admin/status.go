package admin

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	verdicts "github.com/jraft-go/jraft/internal/health"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

// verdict is the response to a probe.
type verdict struct {
	OK       bool     `json:"ok"`
	Error    string   `json:"error,omitempty"`
	Problems []string `json:"problems,omitempty"`
}

func (h *handler) judge(w http.ResponseWriter, err error) {
	if err == nil {
		reply(w, http.StatusOK, verdict{OK: true})
		return
	}
	own := problemsOf(h.node.Status().ID, h.node.Health())
	reply(w, http.StatusServiceUnavailable, verdict{Error: err.Error(), Problems: own})
}

// healthz says whether the process should be restarted. A member without a leader works: a restart
// would not help it, and could harm the group.
func (h *handler) healthz(w http.ResponseWriter, _ *http.Request) {
	err := h.node.Err()
	for _, f := range h.node.Health().Problems {
		if f.Kind == verdicts.NoListener && err == nil {
			err = errors.New(f.String())
		}
	}
	h.judge(w, err)
}

const (
	readyTime = 500 * time.Millisecond // a probe of Kubernetes waits for a second by default
	// readyLag is how old the state of a member that is ready may be. So no member becomes unready
	// during an election, and a probe seldom costs a message.
	readyLag = 5 * time.Second
)

func (h *handler) readyz(w http.ResponseWriter, r *http.Request) {
	h.judge(w, h.isReady(r.Context()))
}

func (h *handler) serviceReady() error {
	if h.ready != nil {
		if err := h.ready(); err != nil {
			return fmt.Errorf("the service is not ready: %w", err)
		}
	}
	return nil
}

func (h *handler) isReady(ctx context.Context) error {
	if err := h.serviceReady(); err != nil {
		return err
	}
	s := h.node.Status()
	if s.Removed { // its state is still fresh for a while
		return raft.ErrRemoved
	}
	if _, ok := s.Configuration.Peer(s.ID); !ok { // its state is fresh before it may ask the leader
		return errors.New("this member has not been added to its group yet")
	}
	if slices.Contains(s.Configuration.Verification.Diverged, s.ID) {
		return errors.New("the state of this member has diverged")
	}
	ctx, cancel := context.WithTimeout(ctx, readyTime)
	defer cancel()
	_, err := h.node.Read(ctx, node.MaxStale(readyLag))
	return err
}

// status is what a member knows.
type status struct {
	ID       raft.PeerID  `json:"id"`
	Group    raft.GroupID `json:"group"`
	Life     string       `json:"life,omitempty"` // these two tell groups of the same name apart
	Origin   string       `json:"origin,omitempty"`
	Role     string       `json:"role"`
	Leader   raft.PeerID  `json:"leader,omitempty"`
	Term     raft.Term    `json:"term"`
	Sleeping bool         `json:"sleeping,omitempty"`
	Problems []string     `json:"problems"`
	Log      struct {
		First     raft.Index `json:"first"`
		Last      raft.Index `json:"last"`
		Durable   raft.Index `json:"durable"`
		Committed raft.Index `json:"committed"`
		Applied   raft.Index `json:"applied"`
	} `json:"log"`
	Snapshot *snapshot `json:"snapshot,omitempty"`
	ReadTime string    `json:"read_time,omitempty"`
	group
	Health health `json:"health"`

	// See [PilotHandler].
	Autopilot string `json:"autopilot,omitempty"` // what it does, or waits for
	Starting  bool   `json:"starting,omitempty"`  // the member does not run yet
	Seeking   bool   `json:"seeking,omitempty"`   // the machine knows of no group
}

// snapshot is the newest snapshot of a member.
type snapshot struct {
	Index raft.Index `json:"index"`
	Time  time.Time  `json:"time,omitzero"`
	Bytes int64      `json:"bytes"`
}

// group is a membership. Changes and transfers in progress are only known to the leader.
type group struct {
	Leader     raft.PeerID   `json:"leader,omitempty"`
	Index      raft.Index    `json:"configuration_index"`
	Members    []member      `json:"members"`
	ChangingTo string        `json:"changing_to,omitempty"`
	CatchingUp []raft.PeerID `json:"catching_up,omitempty"`
	TransferTo raft.PeerID   `json:"transfer_to,omitempty"`
	// CaughtUpTo has the newest entry on the disk of each peer in CatchingUp.
	CaughtUpTo map[raft.PeerID]raft.Index `json:"caught_up_to,omitempty"`
	notes
}

type member struct {
	ID       raft.PeerID `json:"id"`
	Addr     string      `json:"addr"`
	Role     string      `json:"role"` // voter, learner, or leaving voter while the members change
	Priority int         `json:"priority,omitempty"`
	// The rest is only known to the leader.
	Durable   raft.Index `json:"durable,omitempty"` // the newest entry that is on its disk
	Applied   raft.Index `json:"applied,omitempty"`
	LastHeard string     `json:"last_heard,omitempty"`
	Problems  []string   `json:"problems,omitempty"`
}

func (h *handler) status(w http.ResponseWriter, r *http.Request) {
	readTime := ""
	if r.URL.Query().Get("read") == "true" {
		readTime = h.readTime(r.Context())
	}
	s := h.node.Status()
	out := statusOf(&s, h.node.Health())
	out.ReadTime = readTime
	if h.autopilot != nil {
		out.Autopilot = h.autopilot()
	}
	reply(w, http.StatusOK, out)
}

func (h *handler) members(w http.ResponseWriter, _ *http.Request) {
	s := h.node.Status()
	reply(w, http.StatusOK, groupOf(&s, h.node.Health()))
}

func statusOf(s *node.Status, h node.Health) status {
	out := status{
		ID: s.ID, Group: s.Group, Role: s.Role.String(), Leader: s.Leader.ID, Term: s.Term,
		Problems: problemsOf(s.ID, h), Snapshot: snapshotOf(&s.Snapshot), group: groupOf(s, h),
		Health: healthOf(h), Sleeping: s.Sleeping,
		Life: hex(s.Configuration.Life), Origin: hex(uint64(s.Configuration.Origin)),
	}
	out.Log.First, out.Log.Last, out.Log.Durable = s.First, s.Last, s.Durable
	out.Log.Committed, out.Log.Applied = s.Commit, s.Applied
	return out
}

// hex returns a number as text, because JavaScript would round it. It is empty for 0.
func hex(n uint64) string {
	if n == 0 {
		return ""
	}
	return fmt.Sprintf("%x", n)
}

func snapshotOf(m *raft.SnapshotMeta) *snapshot {
	if m.Last.Index == 0 {
		return nil
	}
	return &snapshot{m.Last.Index, m.Time, m.Bytes}
}

func groupOf(s *node.Status, h node.Health) group {
	c := &s.Configuration
	out := group{
		Leader: s.Leader.ID, Index: c.Index, Members: []member{}, TransferTo: s.TransferTarget,
		notes: notesOf(c),
	}
	if p := s.PendingChange; p != nil {
		out.ChangingTo, out.CatchingUp = p.Target.String(), p.CatchingUp
		out.CaughtUpTo = map[raft.PeerID]raft.Index{}
		for i := range s.Peers {
			if other := &s.Peers[i]; slices.Contains(p.CatchingUp, other.ID) {
				out.CaughtUpTo[other.ID] = other.Match
			}
		}
	}
	for _, p := range c.Members() {
		m := member{ID: p.ID, Addr: p.Addr, Role: "voter", Priority: p.Priority}
		if c.IsLearner(p.ID) {
			m.Role = "learner"
		} else if !slices.ContainsFunc(c.Voters, func(v raft.Peer) bool { return v.ID == p.ID }) {
			m.Role = "leaving voter"
		}
		if p.ID == s.ID {
			m.Durable, m.Applied = s.Durable, s.Applied
		}
		for i := range s.Peers {
			if other := &s.Peers[i]; other.ID == p.ID {
				m.Durable, m.Applied, m.Problems = other.Match, other.Applied, problemsOf(p.ID, h)
				m.LastHeard = other.LastHeard.Round(time.Millisecond).String()
			}
		}
		out.Members = append(out.Members, m)
	}
	return out
}
