package admin

import (
	"context"
	"net/http"
	"slices"

	"github.com/jraft-go/jraft/internal/operate/adminjson"
	"github.com/jraft-go/jraft/raft"
)

func verificationOf(v *raft.Verification, members []raft.Peer) *adminjson.Verification {
	out := &adminjson.Verification{Index: v.Index, Agreed: v.Agreed, Disputed: v.Disputed}
	listed := slices.Concat(v.Agreed, v.Diverged, v.Disputed)
	for _, p := range members {
		if slices.Contains(v.Diverged, p.ID) {
			out.Diverged = append(out.Diverged, p.ID)
		}
		if !slices.Contains(listed, p.ID) && p.Priority != raft.Witness {
			out.Unchecked = append(out.Unchecked, p.ID)
		}
	}
	return out
}

func (h *handler) verify(ctx context.Context, _ http.ResponseWriter, _ *http.Request) (any, error) {
	if err := h.checkFull(); err != nil {
		return nil, err
	}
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
