package forward

import (
	"slices"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// keptReply is a compact [message.ProposeReply]. Size matters, because the leader caches one per member for its whole
// term. Accepted commands have consecutive indexes, so only the first is stored.
type keptReply struct {
	Sender, Seq uint64
	commands    int
	first       raft.LogID
	refused     []message.Refusal // nil if no command was refused
}

func keepReply(r *message.ProposeReply) keptReply {
	k := keptReply{Sender: r.Sender, Seq: r.Seq, commands: len(r.At)}
	if i := slices.Index(r.Refused, message.RefusedNot); i >= 0 {
		k.first = r.At[i]
	}
	if slices.Contains(r.At, raft.LogID{}) {
		k.refused = r.Refused
	}
	return k
}

// expand converts k back to the full ProposeReply.
func (k *keptReply) expand() *message.ProposeReply {
	r := &message.ProposeReply{
		Sender: k.Sender, Seq: k.Seq,
		At: make([]raft.LogID, k.commands), Refused: make([]message.Refusal, k.commands),
	}
	copy(r.Refused, k.refused)
	next := k.first
	for i := range r.At {
		if r.Refused[i] == message.RefusedNot {
			r.At[i] = next
			next.Index++
		}
	}
	return r
}
