package node

import (
	"context"

	"github.com/jraft-go/jraft/internal/routecalls"
	"github.com/jraft-go/jraft/raft"
)

// noteCommand reports the end of a command to the HTTP request that ctx may belong to. once says whether a retry of that
// request would be recognized. Package typed keeps its keys inside the commands, and makes that check itself.
func (n *Node) noteCommand(ctx context.Context, once bool, result Result, err error) {
	request := routecalls.RequestOf(ctx)
	request.NoteCommand(err)
	if request == nil || n.typed != nil {
		return
	}
	if !once && raft.OutcomeOf(err) != raft.NotAppended {
		request.NoteUnprotected()
	}
	if refusal, ok := result.Value.(error); ok {
		request.NoteOwn(refusal)
	}
}
