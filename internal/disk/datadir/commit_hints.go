package datadir

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"

	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/raft"
)

// A member or a Host saves the commit indexes of its groups in this file. See docs/internals/FORMAT.md.
const (
	commitHintsFile  = "commit-index"
	commitHintsMagic = "JRI1"
	// commitHintBytes is the size of a record without its group's ID.
	commitHintBytes = 5*8 + 2
	// maxCommitHintsBytes is well above the size for the most groups that a Host can run.
	maxCommitHintsBytes = 256 << 20
)

// CommitHints has the newest hint of each group.
type CommitHints map[raft.GroupID]core.CommitHint

// SaveCommitHints atomically replaces the stored hints.
func (d Dir) SaveCommitHints(hints CommitHints) error {
	return d.replaceFile(commitHintsFile, encodeCommitHints(hints))
}

// OpenCommitHints returns the hints that [Dir.SaveCommitHints] last stored. If there are none, it creates the directory,
// which a member with stores of its own may lack.
func (d Dir) OpenCommitHints() (hints CommitHints, err error) {
	name := filepath.Join(d.Path, commitHintsFile)
	f, err := d.files().OpenRead(name)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, d.files().MkdirAll(d.Path)
	} else if err != nil {
		return nil, err
	}
	data, err := io.ReadAll(io.NewSectionReader(f, 0, maxCommitHintsBytes))
	if err = errors.Join(err, f.Close()); err == nil {
		hints, err = decodeCommitHints(data)
	}
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", name, err)
	}
	return hints, nil
}

func encodeCommitHints(hints CommitHints) []byte {
	b := []byte(commitHintsMagic)
	for _, group := range slices.Sorted(maps.Keys(hints)) {
		h := hints[group]
		for _, n := range []uint64{h.Incarnation, h.Life, uint64(h.Term), uint64(h.Entry.Term), uint64(h.Entry.Index)} {
			b = binary.LittleEndian.AppendUint64(b, n)
		}
		b = binary.LittleEndian.AppendUint16(b, uint16(len(group)))
		b = append(b, group...)
	}
	return binary.LittleEndian.AppendUint32(b, raft.Checksum(b))
}

func decodeCommitHints(b []byte) (CommitHints, error) {
	hints := CommitHints{}
	rest := bytes.TrimPrefix(b, []byte(commitHintsMagic))
	number := func(i int) uint64 { return binary.LittleEndian.Uint64(rest[8*i:]) }
	for len(rest) >= commitHintBytes {
		end := min(commitHintBytes+int(binary.LittleEndian.Uint16(rest[commitHintBytes-2:])), len(rest))
		hints[raft.GroupID(rest[commitHintBytes:end])] = core.CommitHint{
			Incarnation: number(0), Life: number(1), Term: raft.Term(number(2)),
			Entry: raft.LogID{Term: raft.Term(number(3)), Index: raft.Index(number(4))},
		}
		rest = rest[end:]
	}
	// Encoding the result again checks the magic, the lengths and the checksum.
	if !bytes.Equal(b, encodeCommitHints(hints)) {
		return nil, errors.New("the file is damaged, or has the format of a later release")
	}
	return hints, nil
}
