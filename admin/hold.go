package admin

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/jraft-go/jraft/internal/bridge"
	"github.com/jraft-go/jraft/raft"
)

// switchOf returns a parameter that is true or false, and false if it is missing. It refuses any other value, because
// a misspelled hold must not let a copy act.
func switchOf(r *http.Request, name string) (bool, error) {
	value := strings.Join(r.Form[name], ",")
	if r.Form.Has(name) && value != "true" && value != "false" {
		return false, badRequest(fmt.Errorf("%s=%s is neither true nor false", name, value))
	}
	return value == "true", nil
}

// awaitSchemas gives the members of a group that was just founded a moment to say which programs they run. Until all
// have, the group refuses a held backup.
func (h *handler) awaitSchemas(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, leaderTime)
	defer cancel()
	for {
		c := h.node.Status().Configuration
		unknown := func(p raft.Peer) bool {
			return p.Priority != raft.Witness &&
				!slices.ContainsFunc(c.Schemas, func(s raft.Schema) bool { return slices.Contains(s.Members, p.ID) })
		}
		if !slices.ContainsFunc(c.Members(), unknown) {
			return
		}
		select {
		case <-time.After(leaderTime / 100):
		case <-ctx.Done():
			return
		}
	}
}

// release answers whether the group was held.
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
	// Any other state machine would take the command for one of its own.
	m := bridge.Find[bridge.Holdable](h.node.StateMachine())
	held := m != nil && m.Held()
	if held {
		if _, err := h.node.Apply(ctx, []byte(bridge.Release)); err != nil {
			return nil, err
		}
	}
	return map[string]bool{"released": held}, nil
}
