package admin

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/jraft-go/jraft/internal/bridge"
	"github.com/jraft-go/jraft/internal/handle"
	"github.com/jraft-go/jraft/internal/operate/adminjson"
	verdicts "github.com/jraft-go/jraft/internal/operate/health"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

// errFailed is all that a probe says of a failure. Probes need no password, and the cause may quote the program's data.
var errFailed = fmt.Errorf("%w: /status and the log have the cause", raft.ErrFailed)

func replyProbe(w http.ResponseWriter, err error) {
	if err == nil {
		reply(w, http.StatusOK, adminjson.Probe{OK: true})
		return
	}
	if errors.Is(err, raft.ErrFailed) {
		err = errFailed
	}
	reply(w, http.StatusServiceUnavailable, adminjson.Probe{Error: err.Error()})
}

// healthz serves the liveness probe, which fails if the process should be restarted. Having no leader is not a failure:
// a restart would not help, and could harm the group.
func (h *handler) healthz(w http.ResponseWriter, _ *http.Request) {
	var err error
	if h.node.Err() != nil {
		err = errFailed
	}
	for _, f := range h.node.Health().Problems {
		if (f.Kind == verdicts.NoListener || f.Kind == verdicts.Hung) && err == nil {
			err = errors.New(f.String())
		}
	}
	replyProbe(w, err)
}

const (
	// readyTime is the timeout of a readiness check. It is below the default timeout of a Kubernetes probe, one second.
	readyTime = 500 * time.Millisecond
	// readyLag is the maximum staleness that /readyz accepts. It is long enough to outlast an election, and lets most
	// checks pass without contacting the leader.
	readyLag = 5 * time.Second
)

func (h *handler) readyz(w http.ResponseWriter, r *http.Request) {
	replyProbe(w, h.isReady(r.Context(), r.URL.Query().Get("witness") == "true"))
}

func (h *handler) serviceReady() error {
	if h.ready != nil {
		if err := h.ready(); err != nil {
			return fmt.Errorf("the service is not ready: %w", err)
		}
	}
	return nil
}

// isReady returns nil if the member can serve clients. With orWitness, an up-to-date witness is ready too.
func (h *handler) isReady(ctx context.Context, orWitness bool) error {
	if err := h.serviceReady(); err != nil {
		return err
	}
	s, member := h.node.Status(), handle.Open(h.node)
	// Check membership explicitly, because a member can keep up before it has been added to the group.
	if _, ok := s.Configuration.Peer(s.ID); !ok && !s.Removed {
		return errors.New("this member has not been added to its group yet")
	}
	maxLag := readyLag
	switch isWitness := orWitness && s.Configuration.IsWitness(s.ID); {
	case isWitness && s.Role == node.Leader:
		return errors.New("the witness leads until a full voter is up to date")
	case isWitness:
		// A witness can't ask its leader for the commit index, so allow for rare heartbeats.
		maxLag = max(maxLag, member.MaxLag())
	default:
		if err := member.CheckSound(); err != nil {
			return err
		}
	}
	ctx, cancel := context.WithTimeout(ctx, readyTime)
	defer cancel()
	if err := member.AwaitKeepsUp(ctx, maxLag, readyTime); err != nil {
		return err
	}
	// A member that has lost its log may not vote until it has caught up, so it is not ready. Check this afterwards, because
	// the member only learns of the loss while it catches up.
	if slices.Contains(h.node.Status().NoVote, s.ID) {
		return errors.New("this member has lost its log, and has no vote until it is up to date")
	}
	return member.AwaitState(ctx)
}

func (h *handler) status(w http.ResponseWriter, r *http.Request) {
	readTime := ""
	if r.URL.Query().Get("read") == "true" {
		readTime = h.readTime(r.Context())
	}
	out := statusOfNode(h.node)
	out.ReadTime = readTime
	if m := bridge.MachineOf(h.node.StateMachine()); m != nil {
		out.Undelivered = m.Undelivered()
	}
	if h.pilot != nil {
		out.Autopilot = h.pilot.Doing()
	}
	reply(w, http.StatusOK, out)
}

func (h *handler) members(w http.ResponseWriter, _ *http.Request) {
	s := h.node.Status()
	reply(w, http.StatusOK, membershipOf(&s, h.node.Health()))
}

func statusOfNode(n *node.Node) adminjson.Status {
	s, h, m := n.Status(), n.Health(), n.Metrics()
	out := statusOf(&s, h)
	states := memberStates(n, &s, h)
	for i := range out.Members {
		out.Members[i].State = states[out.Members[i].ID]
	}
	out.EarliestState, out.EarliestEntry = m.EarliestState, m.EarliestEntry
	out.Store = (*adminjson.Store)(m.State)
	out.Usage = usageOf(&m)
	return out
}

func statusOf(s *node.Status, h node.Health) adminjson.Status {
	c := &s.Configuration
	return adminjson.Status{
		ID: s.ID, Group: s.Group, Life: adminjson.Hex(c.Life), Origin: adminjson.Hex(uint64(c.Origin)),
		Role: s.Role.String(), Leader: s.Leader.ID, Term: s.Term, Sleeping: s.Sleeping,
		Log: adminjson.Log{
			First: s.First, Last: s.Last, Durable: s.Durable, Committed: s.Commit, Applied: s.Applied,
		},
		Snapshot: snapshotOf(&s.Snapshot), Membership: membershipOf(s, h),
		Problems: problemsOf(s.ID, h), Health: healthOf(h),
	}
}

func snapshotOf(m *raft.SnapshotMeta) *adminjson.Snapshot {
	if m.Last.Index == 0 {
		return nil
	}
	return &adminjson.Snapshot{Index: m.Last.Index, Time: m.Time, Bytes: m.Bytes}
}

func membershipOf(s *node.Status, h node.Health) adminjson.Membership {
	c := &s.Configuration
	out := adminjson.Membership{
		Leader: s.Leader.ID, Index: c.Index, Members: []adminjson.Member{},
		TransferTo: s.TransferTarget, Version: c.Version,
	}
	if s.WitnessLimit > 0 {
		out.WitnessLog = &adminjson.WitnessLog{Bytes: s.WitnessBytes, Limit: s.WitnessLimit}
	}
	for _, d := range c.Descriptions {
		out.Descriptions = append(out.Descriptions, adminjson.Description(d))
	}
	if c.Verification.Index != 0 {
		out.Verification = verificationOf(&c.Verification, c.Members())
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
		m := adminjson.Member{ID: p.ID, Addr: p.Addr, Role: "voter", Priority: p.Priority}
		if p.Priority == raft.Witness {
			m.Priority, m.Witness = 0, true
		}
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
