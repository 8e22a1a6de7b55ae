package forward

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

func TestKeptReplyExpandsToTheOriginal(t *testing.T) {
	const commands = 4
	for refusals := range 1 << commands {
		r := &message.ProposeReply{Sender: 3, Seq: 9,
			At: make([]raft.LogID, commands), Refused: make([]message.Refusal, commands)}
		next := raft.LogID{Term: 2, Index: 7}
		for i := range commands {
			if refusals&(1<<i) != 0 {
				r.Refused[i] = message.RefusalOf(raft.ErrBusy)
				continue
			}
			r.At[i] = next
			next.Index++
		}
		kept := keepReply(r)
		require.Equal(t, r, kept.expand())
	}
}
