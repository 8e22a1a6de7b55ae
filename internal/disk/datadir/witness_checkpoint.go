package datadir

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"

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
func (d Dir) LoadCheckpoint() (k core.WitnessCheckpoint, err error) {
	name := filepath.Join(d.Path, checkpointFile)
	f, err := d.files().OpenRead(name)
	if errors.Is(err, fs.ErrNotExist) {
		return k, nil
	} else if err != nil {
		return k, err
	}
	data, err := io.ReadAll(io.NewSectionReader(f, 0, int64(checkpointBytes)))
	if err = errors.Join(err, f.Close()); err == nil {
		k, err = decodeCheckpoint(data)
	}
	if err != nil {
		return k, fmt.Errorf("read %s: %w", name, err)
	}
	return k, nil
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
