package datadir

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io/fs"
	"path/filepath"

	"github.com/jraft-go/jraft/raft"
)

// A member with a durable state saves its session table in this file when it stops. See docs/internals/FORMAT.md.
const (
	resultsFile  = "session-results"
	resultsMagic = "JRR1"
	// maxResultsBytes is well above the size of the largest session table.
	maxResultsBytes = 256 << 20
)

// SaveResults atomically stores an encoded session table. If the table is empty, it removes the stored one.
func (d Dir) SaveResults(table []byte) error {
	if len(table) == 0 {
		if err := d.files().Remove(filepath.Join(d.Path, resultsFile)); !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		return nil
	}
	if err := d.files().MkdirAll(d.Path); err != nil {
		return err
	}
	return d.replaceFile(resultsFile, encodeResults(table))
}

// LoadResults returns the table that [Dir.SaveResults] last stored, or nil if there is none.
func (d Dir) LoadResults() (table []byte, err error) {
	return d.loadFile(resultsFile, maxResultsBytes, decodeResults)
}

func encodeResults(table []byte) []byte {
	b := append([]byte(resultsMagic), table...)
	return binary.LittleEndian.AppendUint32(b, raft.Checksum(b))
}

func decodeResults(b []byte) ([]byte, error) {
	end := len(b) - 4
	if end < 0 || !bytes.HasPrefix(b[:end], []byte(resultsMagic)) || raft.Checksum(b[:end]) != binary.LittleEndian.Uint32(b[end:]) {
		return nil, errors.New("the file is damaged, or has the format of a later release")
	}
	return b[len(resultsMagic):end], nil
}
