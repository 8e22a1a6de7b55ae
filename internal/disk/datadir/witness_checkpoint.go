package datadir

import (
	"bytes"
	"encoding/binary"
	"errors"

	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/raft"
)

// A witness saves its commit and compaction indexes in this file. See docs/internals/FORMAT.md.
const (
	checkpointFile  = "witness-checkpoint"
	checkpointMagic = "JRW1"
	checkpointBytes = len(checkpointMagic) + 4*8 + 4
)

// SaveCheckpoint atomically stores a witness's commit index and the last index that it may compact.
func (d Dir) SaveCheckpoint(k core.WitnessCheckpoint) error {
	return d.replaceFile(checkpointFile, encodeCheckpoint(k))
}

// LoadCheckpoint returns the value that [Dir.SaveCheckpoint] last stored, or zero if there is none.
func (d Dir) LoadCheckpoint() (core.WitnessCheckpoint, error) {
	return d.loadFile(checkpointFile, int64(checkpointBytes), decodeCheckpoint)
}

func encodeCheckpoint(k core.WitnessCheckpoint) []byte {
	b := []byte(checkpointMagic)
	for _, n := range []uint64{k.Incarnation, uint64(k.Committed.Term), uint64(k.Committed.Index), uint64(k.Droppable)} {
		b = binary.LittleEndian.AppendUint64(b, n)
	}
	return binary.LittleEndian.AppendUint32(b, raft.Checksum(b))
}

func decodeCheckpoint(b []byte) (core.WitnessCheckpoint, error) {
	if len(b) == checkpointBytes {
		number := func(i int) uint64 { return binary.LittleEndian.Uint64(b[len(checkpointMagic)+8*i:]) }
		k := core.WitnessCheckpoint{
			Incarnation: number(0),
			Committed:   raft.LogID{Term: raft.Term(number(1)), Index: raft.Index(number(2))},
			Droppable:   raft.Index(number(3)),
		}
		// Encoding the result again checks both the magic and the checksum.
		if bytes.Equal(b, encodeCheckpoint(k)) && k.Droppable <= k.Committed.Index {
			return k, nil
		}
	}
	return core.WitnessCheckpoint{}, errors.New("the checkpoint is damaged, or has the format of a later release")
}
