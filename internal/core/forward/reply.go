package forward

import (
	"slices"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// keptReply is a compact [message.ProposeReply]. Size matters, because the leader caches one per member for its whole
// term. Accepted commands nearly always have consecutive indexes, and then only the first is stored.
type keptReply struct {
	Sender, Seq uint64
	commands    int
	first       raft.LogID
	refused     []message.Refusal // nil if no command was refused
	// scattered holds the places of all commands if other entries lie between them. Otherwise it is nil.
	scattered []raft.LogID
}

func keepReply(r *message.ProposeReply) keptReply {
	k := keptReply{Sender: r.Sender, Seq: r.Seq, commands: len(r.At)}
	if len(r.At) == 0 { // the results come later, but a refusal must already stop the batches behind this one
		k.refused = r.Refused
		return k
	}
	if i := slices.Index(r.Refused, message.RefusedNot); i >= 0 {
		k.first = r.At[i]
	}
	if slices.Contains(r.At, raft.LogID{}) {
		k.refused = r.Refused
	}
	next := k.first.Index
	for i, at := range r.At {
		if r.Refused[i] != message.RefusedNot {
			continue
		}
		if at.Index != next {
			k.scattered = r.At
		}
		next++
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
	if k.scattered != nil {
		copy(r.At, k.scattered)
		return r
	}
	next := k.first
	for i := range r.At {
		if r.Refused[i] == message.RefusedNot {
			r.At[i] = next
			next.Index++
		}
	}
	return r
}
