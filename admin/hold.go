package admin

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/jraft-go/jraft/internal/bridge"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

// switchOf parses a boolean parameter, which is false if missing. It rejects values other than "true" and "false", so
// that a typo can't silently turn off a safety option.
func switchOf(r *http.Request, name string) (bool, error) {
	value := strings.Join(r.Form[name], ",")
	if r.Form.Has(name) && value != "true" && value != "false" {
		return false, badRequest(fmt.Errorf("%s=%s is neither true nor false", name, value))
	}
	return value == "true", nil
}

// awaitSchemas waits up to leaderTime until all members of the groups, except witnesses, have announced which commands they support.
// Before that, a new group refuses to restore a backup with side effects suspended (hold=true).
func awaitSchemas(ctx context.Context, groups ...*node.Node) {
	ctx, cancel := context.WithTimeout(ctx, leaderTime)
	defer cancel()
	for slices.ContainsFunc(groups, lacksSchema) {
		select {
		case <-time.After(leaderTime / 100):
		case <-ctx.Done():
			return
		}
	}
}

func lacksSchema(n *node.Node) bool {
	c := n.Status().Configuration
	return slices.ContainsFunc(c.Members(), func(p raft.Peer) bool {
		return p.Priority != raft.Witness &&
			!slices.ContainsFunc(c.Schemas, func(s raft.Schema) bool { return slices.Contains(s.Members, p.ID) })
	})
}

// release resumes the side effects, such as event delivery, that a restore with hold=true has suspended. The response
// says whether they were suspended.
func (h *handler) release(ctx context.Context, _ http.ResponseWriter, _ *http.Request) (any, error) {
	if err := h.checkFull(); err != nil {
		return nil, err
	}
	if err := h.awaitLeader(ctx); err != nil {
		return nil, err
	}
	if _, err := h.node.Read(ctx); err != nil {
		return nil, err
	}
	// Propose the command that resumes side effects only if they are suspended. A state machine that can't suspend them
	// would mistake it for an application command.
	m := bridge.MachineOf(h.node.StateMachine())
	held := m != nil && m.Held()
	if held {
		if _, err := h.node.Apply(ctx, []byte(bridge.Release)); err != nil {
			return nil, err
		}
	}
	return map[string]bool{"released": held}, nil
}
