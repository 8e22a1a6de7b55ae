package apply

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// The limits are so low that sessions expire all the time.
func TestTrialPredictsTheSessionTableAndLeavesNoTrace(t *testing.T) {
	for seed := range uint64(50) {
		r := rand.New(rand.NewPCG(seed, 0))
		limits := SessionLimits{Sessions: 4, Answers: 7}
		tried, untouched := newSessions(limits), newSessions(limits)
		for range 30 {
			batch := make([]message.Session, r.IntN(10))
			for i := range batch {
				batch[i] = message.Session{Op: message.SessionCommand, ID: raft.SessionID(fmt.Sprintf("%16d", r.IntN(6)))}
				switch r.IntN(8) {
				case 0, 1:
					batch[i].Op = message.SessionBegin
				case 2:
					batch[i].Op = message.SessionEnd
				default:
					batch[i].Number = 1 + r.Uint64N(8)
					batch[i].Answered = r.Uint64N(batch[i].Number) / 2
				}
			}

			tried.begin()
			var runs []bool
			for i := range batch {
				runs = append(runs, tried.take(&batch[i]) == nil)
			}
			tried.rollBack()

			require.Equal(t, untouched.encode(), tried.encode(), "seed %d", seed)
			require.Equal(t, untouched.answers, tried.answers, "seed %d", seed)
			for i := range batch {
				require.Equal(t, runs[i], untouched.take(&batch[i]) == nil, "seed %d", seed)
				tried.take(&batch[i])
			}
		}
	}
}
