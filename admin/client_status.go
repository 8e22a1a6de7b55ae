package admin

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/jraft-go/jraft/internal/operate/adminjson"
	"github.com/jraft-go/jraft/internal/operate/clusterhealth"
	verdicts "github.com/jraft-go/jraft/internal/operate/health"
	"github.com/jraft-go/jraft/internal/operate/remote"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

// Status describes a group. It is the leader's report, completed by those of the other members that answer. If the leader
// does not answer, it rests on the most up-to-date member that does. A value that none of them knows is nil.
type Status struct {
	Group raft.GroupID
	// Leader is empty if no leader is known.
	Leader raft.PeerID
	Term   raft.Term
	// ConfigurationIndex identifies this list of members, for [node.IfIndex].
	ConfigurationIndex raft.Index
	// Members has the voters and the learners. During a change it also has the voters that are leaving.
	Members []Member
	// Spare is how many more voters can fail without stopping the group. It is nil unless the leader has answered.
	Spare *int
	// Problems lists the faults of the group and of all members. Before you stop a member, call [Client.WaitHealthy], which
	// also demands proof that each member works.
	Problems []node.Finding
	// Warnings describe conditions that don't make it unsafe to stop a member. Those of the kind "unasked" name an address that
	// has not answered, or a label that the client can't follow.
	Warnings []node.Finding
}

// Member is one member in a [Status].
type Member struct {
	// Peer has the ID, the address for Raft, and the priority, which is [raft.Witness] for a witness.
	raft.Peer
	// Learner is true if the member has no vote.
	Learner bool
	// Labels are the member's [node.Options].Labels.
	Labels map[string]string
	// State is "up", "silent" if the group does not hear the member, "failed" if it answers but has ended, or "unknown".
	// A member that is up may still have one of the [Status].Problems.
	State string
	// LastHeard is the time since the leader last heard the member, or since its election if that is shorter. It can be long
	// for a healthy member of a Host's sleeping group, so look at State first. It is nil unless the leader has answered.
	LastHeard *time.Duration
	// Lag is how many of the leader's entries are not on the member's disk. It is nil unless the leader has answered, and for a
	// member that has answered neither the present leader nor the client.
	Lag *uint64
	// Applied is the newest entry that the member has applied. It is nil if the member has not reported it, and for a witness.
	Applied *raft.Index
}

// Status asks all members about the group. It does not wait for a leader or try again, and fails only if no member gives its
// status.
func (c *Client) Status(ctx context.Context) (s Status, err error) {
	err = c.retry(ctx, "status", never, func(ctx context.Context, r *remote.Client) error {
		v, err := r.Look(ctx)
		if err != nil {
			return err
		}
		g := v.Groups[0]
		s = Status{
			Group: cmp.Or(r.GroupName(), g.Group), Leader: g.Leader, Term: g.Term, ConfigurationIndex: g.Index,
			Problems: nodeFindings(g.Problems), Warnings: nodeFindings(g.Warnings),
		}
		for _, text := range slices.Concat(v.Notes, v.NoAnswers()) {
			s.Warnings = append(s.Warnings, node.Finding{Kind: clusterhealth.KindUnasked, Text: text})
		}
		if g.Leads() {
			s.Spare = new(*g.Spare)
		} else if g.Leader != "" {
			s.Problems = append(s.Problems, node.Finding{Member: g.Leader, Kind: verdicts.Unconfirmed,
				Text: "has not answered as the leader, and only the leader knows how the others are: see the warnings, and ask again"})
		}
		for _, m := range g.Status.Members {
			s.Members = append(s.Members, memberOf(g, m))
		}
		return nil
	})
	return s, err
}

func nodeFindings(list []adminjson.Finding) (out []node.Finding) {
	for _, f := range list {
		out = append(out, node.Finding(f))
	}
	return out
}

// memberOf combines what the most up-to-date member of g says about m with m's own status.
func memberOf(g *remote.HostedGroup, m adminjson.Member) Member {
	out := Member{Peer: raft.Peer{ID: m.ID, Addr: m.Addr, Priority: m.Priority}, Learner: m.Role == "learner"}
	for _, d := range g.Status.Descriptions {
		if d.ID == m.ID {
			out.Labels = maps.Clone(d.Labels)
		}
	}
	own := g.Of(m.ID)
	if own != nil {
		m.Durable, m.Applied = max(m.Durable, own.Status.Log.Durable), own.Applied
		if state := own.Status.MemberWith(m.ID).State; m.State == "" || state == adminjson.Failed {
			m.State = state
		}
	}
	if own == nil && m.ID == g.Leader && m.State == adminjson.Up {
		m.State = "" // a follower reports its leader as up until its election timeout
	}
	out.State = cmp.Or(m.State, "unknown")
	if m.Witness {
		out.Priority = raft.Witness
	} else if own != nil || m.Applied > 0 {
		out.Applied = &m.Applied
	}
	if !g.Leads() {
		return out
	}
	if own != nil || m.Durable > 0 {
		out.Lag = new(uint64(max(g.Status.Log.Last, m.Durable) - m.Durable))
	}
	if m.ID == g.Status.ID {
		out.LastHeard = new(time.Duration(0))
	} else if ago, err := time.ParseDuration(m.LastHeard); err == nil {
		out.LastHeard = &ago
	}
	return out
}
