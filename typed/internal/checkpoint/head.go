package checkpoint

import (
	"encoding/binary"
	"fmt"

	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/typed/internal/schema"
	"github.com/jraft-go/jraft/typed/internal/wire"
)

// Head holds what a checkpoint stores in addition to the content of a snapshot.
type Head struct {
	// Applied is the index of the last entry in the state.
	Applied raft.Index
	// Restored is the index at which a backup was last restored, or 0.
	Restored raft.Index
	Canary   schema.Canary
	// Life is the group's random ID (raft.Configuration.Life), or 0 if it had none.
	Life uint64
}

func (h Head) encode() []byte {
	b := binary.AppendUvarint(binary.AppendUvarint(nil, uint64(h.Applied)), uint64(h.Restored))
	var isCanary byte
	if h.Canary.Is {
		isCanary = 1
	}
	b = wire.AppendBytes(append(b, isCanary), h.Canary.OnlyFor)
	if h.Life != 0 {
		b = binary.AppendUvarint(b, h.Life)
	}
	return b
}

// DecodeHead decodes the root that [btree.OpenDisk] has returned.
func DecodeHead(b []byte) (Head, error) {
	r := wire.NewReader(b)
	h := Head{Applied: raft.Index(r.Number()), Restored: raft.Index(r.Number())}
	h.Canary = schema.Canary{Is: r.Number() != 0, OnlyFor: string(r.Bytes())}
	if len(r.Rest()) > 0 {
		h.Life = r.Number()
	}
	if r.IsShort() || len(r.Rest()) > 0 {
		return h, fmt.Errorf("%w: the head of its checkpoint can't be read", raft.ErrFormat)
	}
	return h, nil
}
