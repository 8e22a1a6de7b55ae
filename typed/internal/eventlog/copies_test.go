package eventlog

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/raft"
)

func TestRedoRepeatsAllButTheReplacementOfEvents(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	var l Log
	for i := range raft.Index(5000) {
		before, replaced := l, false
		for range r.IntN(4) {
			switch consumer := fmt.Sprint(r.IntN(2)); r.IntN(40) / 6 {
			case 0, 1:
				l.Append(i, time.Unix(int64(i), 0), "key", fmt.Sprint(r.Int()))
			case 2:
				l.SetLimit(100 + r.Uint64N(1000))
			case 3:
				l.Delivered(consumer, l.End())
			case 4:
				l.Forget(consumer)
			case 5:
				l.Trim()
			default:
				replaced = true
				require.NoError(t, l.Rewrite(func(_, value string) (string, error) { return value + "x", nil }))
				if r.IntN(4) == 0 {
					l = Log{}
				}
			}
		}

		change, ok := l.ChangeSince(&before)
		if !ok {
			require.True(t, replaced || l.dropped.count > before.count(), "command %d", i)
			continue
		}
		if change != nil {
			before.Redo(change)
		}
		require.Equal(t, l.Encode(), before.Encode(), "command %d", i)
	}
}
