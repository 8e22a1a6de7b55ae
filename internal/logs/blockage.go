package logs

import (
	"fmt"
	"strings"
	"time"
)

// Blockage says, for the health report, that the handler is blocked or loses lines. Otherwise it returns "".
func (g *Guard) Blockage() string {
	if g == nil {
		return ""
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if !g.stalled {
		return ""
	}
	text := blockage(g.name, g.progressAt)
	if g.lost == 0 {
		return text
	}
	if text == "" {
		text = g.name + " is too slow"
	}
	return fmt.Sprintf("%s (lost lines: %d)", text, g.lost)
}

// Blockage says, for the health report, that the handler is blocked. Otherwise it returns "". The Queue may be nil.
func (q *Queue) Blockage() string {
	if q == nil {
		return ""
	}
	if since := q.writingSince.Load(); since != nil {
		return blockage("the Host's logger", *since)
	}
	return ""
}

func blockage(name string, progressAt time.Time) string {
	d := time.Since(progressAt)
	if d < blockedAfter {
		return ""
	}
	return fmt.Sprintf("%s has been blocked for %v", name, d.Round(time.Second))
}

// Blockages joins the results of Blockage for a queue and for guards, any of which may be nil.
func Blockages(q *Queue, guards ...*Guard) string {
	var all []string
	if text := q.Blockage(); text != "" {
		all = append(all, text)
	}
	for _, g := range guards {
		if text := g.Blockage(); text != "" {
			all = append(all, text)
		}
	}
	return strings.Join(all, ", and ")
}

// Handle lets a member find the Guard of the transport or store that it was given. Such a type embeds a Handle under an
// unexported name, which adds nothing to its API.
type Handle struct{ guard *Guard }

// NewHandle returns a Handle for g.
func NewHandle(g *Guard) Handle { return Handle{g} }

func (h *Handle) loggersGuard() *Guard { return h.guard }

// GuardOf returns the Guard of a transport or a store. It returns nil unless that embeds a [Handle].
func GuardOf[Part any](part Part) *Guard {
	if p, ok := any(part).(interface{ loggersGuard() *Guard }); ok {
		return p.loggersGuard()
	}
	return nil
}
