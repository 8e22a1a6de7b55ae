package speed

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/message"
)

func TestWhenAQuickDatabaseRelievesASlowOne(t *testing.T) {
	for name, c := range map[string]struct {
		change   func(*Own, *Peer)
		relieves bool
	}{
		"the leader has callers":       {func(*Own, *Peer) {}, true},
		"all callers are on followers": {func(o *Own, _ *Peer) { o.Calls = 0 }, false},
		"and wait for trials":          {func(o *Own, _ *Peer) { o.Calls, o.Last.Tries = 0, true }, true},
		"and the leader falls behind":  {func(o *Own, p *Peer) { o.Calls, p.Speed[Machine].Index = 0, 100 }, true},
		"and there are no batches":     {func(o *Own, _ *Peer) { o.Calls, o.Last.Machine.InOneCall = 0, false }, true},
		"an equal voter has the callers": {func(o *Own, p *Peer) {
			p.Calls, p.Speed[Machine].Cost, p.Speed[Machine].Delay = 10_000, 200*ms, 200*ms
		}, false},
		"queries take most of the time": {func(o *Own, _ *Peer) { o.machine.blocked = 0.9 }, false},
	} {
		links := message.Figure{Cost: 40 * ms, Delay: 40 * ms, Usual: 40 * ms}
		own := &Own{Calls: 600, Speed: message.Speed{Links: links, Machine: {Cost: 200 * ms, Delay: 200 * ms, Slow: true}}}
		own.Last.Machine.InOneCall = true
		voter := &Peer{ID: "b", Calls: 600, roundTrip: 40 * ms, Speed: message.Speed{Links: links, Machine: {Cost: 4 * ms, Delay: 4 * ms}}}
		c.change(own, voter)
		f := Forecast{Own: own, Peers: Peers{voter}}
		for range clearLead {
			require.False(t, f.Under("b", false).Relieves, "a few measurements may be chance")
			f.compareMachines()
		}
		require.Equal(t, c.relieves, f.Under("b", false).Relieves, name)
	}
}
