package admin

import (
	"context"
	"net/http"
	"slices"

	"github.com/jraft-go/jraft/raft"
)

// notes is what a configuration says about the members, besides who they are.
type notes struct {
	Version      uint32        `json:"version,omitempty"`
	Descriptions []description `json:"descriptions,omitempty"`
	Verification *verification `json:"verification,omitempty"`
}

type description struct {
	ID      raft.PeerID       `json:"id"`
	Version uint32            `json:"version,omitempty"`
	Labels  map[string]string `json:"labels,omitempty"`
}

type verification struct {
	Index     raft.Index    `json:"index"`
	Agreed    []raft.PeerID `json:"agreed,omitempty"`
	Diverged  []raft.PeerID `json:"diverged,omitempty"`
	Disputed  []raft.PeerID `json:"disputed,omitempty"`
	Unchecked []raft.PeerID `json:"unchecked,omitempty"`
}

func notesOf(c *raft.Configuration) notes {
	out := notes{Version: c.Version}
	for _, d := range c.Descriptions {
		out.Descriptions = append(out.Descriptions, description(d))
	}
	if c.Verification.Index != 0 {
		out.Verification = verificationOf(&c.Verification, c.Members())
	}
	return out
}

func verificationOf(v *raft.Verification, members []raft.Peer) *verification {
	out := &verification{Index: v.Index, Agreed: v.Agreed, Diverged: v.Diverged, Disputed: v.Disputed}
	listed := slices.Concat(v.Agreed, v.Diverged, v.Disputed)
	for _, p := range members {
		if !slices.Contains(listed, p.ID) {
			out.Unchecked = append(out.Unchecked, p.ID)
		}
	}
	return out
}

func (h *handler) verify(ctx context.Context, _ http.ResponseWriter, _ *http.Request) (any, error) {
	if err := h.awaitLeader(ctx); err != nil {
		return nil, err
	}
	v, err := h.node.Verify(ctx)
	if err != nil {
		return nil, err
	}
	conf := h.node.Status().Configuration
	return verificationOf(&v, conf.Members()), nil
}
