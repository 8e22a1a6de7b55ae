package protections

import (
	"testing"

	"github.com/jraft-go/jraft/client"
	"github.com/jraft-go/jraft/internal/switches"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
)

func withoutHandover(o *node.Options) { o.KeepSlowLeader = true }
func withoutThrottle(o *node.Options) { switches.Of(o).Throttle = true }
func withoutWindow(o *node.Options)   { switches.Of(o).SubmitWindow = true }

func withoutAny(o *node.Options) {
	withoutHandover(o)
	withoutThrottle(o)
	withoutWindow(o)
}

func TestGroups(t *testing.T) {
	slow.Test(t)
	eachSeed(t, seeds(16), func(t *testing.T, seed uint64) {
		var r report
		defer r.print(t)
		w := drawWorkload(seed)
		protected := inBubble(t, func(t *testing.T) *outcome { return w.play(t, byDefault) })
		r.note("%v\nprotected: %v", w, protected)
		for _, b := range []struct {
			name      string
			configure func(*node.Options)
			// needed is false if the protection can't have acted.
			needed bool
		}{
			{"without the handover", withoutHandover, len(protected.Leaders) > 0},
			{"without the throttle", withoutThrottle, true},
			{"without the window", withoutWindow, w.bulk != nil},
			// Two protections may fail the same calls, and a handover may fail calls without changing the leader.
			{"without any protection", withoutAny, protected.hasFailures()},
		} {
			if b.needed {
				baseline := inBubble(t, func(t *testing.T) *outcome { return w.play(t, b.configure) })
				r.note("%s: %v", b.name, baseline)
				r.find(b.name, w.failures(protected, baseline)...)
				r.find(b.name, w.delays(protected, baseline)...)
			}
		}
	})
}

func TestClients(t *testing.T) {
	slow.Test(t)
	eachSeed(t, seeds(40), func(t *testing.T, seed uint64) {
		var r report
		defer r.print(t)
		s := drawService(seed)
		protected := inBubble(t, func(*testing.T) *outcome { return s.play(func(*client.Transport) {}) })
		baseline := inBubble(t, func(*testing.T) *outcome {
			return s.play(func(c *client.Transport) { switches.Of(c).Pace = true })
		})
		r.note("%v\nprotected: %v\nwithout the pace: %v", s, protected, baseline)
		r.find("without the pace", s.failures(protected, baseline)...)
		r.find("without the pace", s.delays(protected, baseline)...)
	})
}
