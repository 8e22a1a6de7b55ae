//go:build !older

package systems

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"sync/atomic"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/raft"
)

// bulk is a state machine with a large state on disk. The state is a count of applied commands and a file of
// pseudo-random bytes. The "grow" command creates that file, with the same contents on all members.
type bulk struct {
	dir      string
	commands atomic.Uint64
	// restored is the last index of the latest restored snapshot.
	restored atomic.Uint64
}

const growCommand = "grow" // followed by the size, in 8 bytes

func growBy(size int64) []byte {
	return binary.BigEndian.AppendUint64([]byte(growCommand), uint64(size))
}

func (b *bulk) path() string { return filepath.Join(b.dir, "state") }

// Apply counts the command. For a "grow" command it also writes the large state file. It returns an error or nil.
func (b *bulk) Apply(e raft.Entry) any {
	b.commands.Add(1)
	if len(e.Data) == len(growCommand)+8 && string(e.Data[:len(growCommand)]) == growCommand {
		size := int64(binary.BigEndian.Uint64(e.Data[len(growCommand):]))
		if err := b.write(io.LimitReader(rand.NewChaCha8([32]byte{}), size)); err != nil {
			return err
		}
	}
	return nil
}

// write replaces the state file by renaming a new file over it, so a snapshot in progress can keep reading the old
// contents.
func (b *bulk) write(from io.Reader) error {
	f, err := os.Create(b.path() + ".new")
	if err != nil {
		return err
	}
	_, err = io.CopyBuffer(struct{ io.Writer }{f}, from, make([]byte, CopyBytes))
	if err = errors.Join(err, f.Close()); err != nil {
		return err
	}
	return os.Rename(b.path()+".new", b.path())
}

// Snapshot captures the state: it copies the count, and keeps the file open.
func (b *bulk) Snapshot() (fsm.Saver, error) {
	f, err := os.Open(b.path())
	if err != nil {
		return nil, err
	}
	return &bulkSaver{f, b.commands.Load()}, nil
}

type bulkSaver struct {
	file     *os.File
	commands uint64
}

// Save copies the state into the snapshot's stream, as an in-memory state machine would. It does not link the file into
// the snapshot.
func (s *bulkSaver) Save(_ context.Context, w fsm.SnapshotWriter) error {
	if err := binary.Write(w, binary.BigEndian, s.commands); err != nil {
		return err
	}
	_, err := io.CopyBuffer(struct{ io.Writer }{w}, struct{ io.Reader }{s.file},
		make([]byte, CopyBytes))
	return err
}

// Release closes the file; it was only read.
func (s *bulkSaver) Release() { _ = s.file.Close() }

// Restore replaces the state.
func (b *bulk) Restore(r fsm.SnapshotReader) error {
	var commands uint64
	if err := binary.Read(r, binary.BigEndian, &commands); err != nil {
		return err
	}
	if err := b.write(r); err != nil {
		return err
	}
	b.commands.Store(commands)
	b.restored.Store(uint64(r.Meta().Last.Index))
	return nil
}

// sum returns a checksum of the file.
func (b *bulk) sum() (uint32, error) {
	f, err := os.Open(b.path())
	if err != nil {
		return 0, err
	}
	defer f.Close()
	h := crc32.New(crc32.MakeTable(crc32.Castagnoli))
	_, err = io.Copy(h, bufio.NewReaderSize(f, CopyBytes))
	return h.Sum32(), err
}
