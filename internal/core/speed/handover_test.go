package speed

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/message"
)

func TestOnlyAPredecessorThatStaysSlowRulesOutAJob(t *testing.T) {
	// Each character is a second after the handover: s if the predecessor looks slow, and a dot otherwise.
	for seconds, awaitsJob := range map[string]bool{"ssssss": false, "s.ss.s": false, "s.....": true, "s....s": true} {
		var h Handover
		var own Own
		from, now := &Peer{ID: "a", Speed: message.Speed{Machine: {Slow: true, Delay: 50 * ms}}}, time.Minute
		h.invited(now, &own, from.ID, &from.Speed)
		for _, s := range seconds {
			now += time.Second
			from.Speed[Machine].Delay = map[rune]time.Duration{'s': 50 * ms, '.': 20 * ms}[s]
			h.Review(now, patience, &own, Peers{from}, &own.Speed)
		}
		require.Equal(t, awaitsJob, h.AwaitsJob(now, patience), seconds)
	}
}
