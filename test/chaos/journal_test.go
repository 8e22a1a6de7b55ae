//go:build unix

package chaos

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"sync"

	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/raft"
)

// journal is a log store as a user would write it from the documentation of [logmanager.Store], without any of the
// optional interfaces. It keeps one group's log in memory, and appends each batch to a file, as a line of JSON.
type journal struct {
	file   *os.File
	failed error

	mu      sync.Mutex
	hard    raft.HardState
	base    raft.LogID
	entries []raft.Entry
}

// journalWrite is a Write whose entries are encoded.
type journalWrite struct {
	logmanager.Write
	Frames [][]byte
}

func openJournal(dir string) (*journal, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	file, err := os.OpenFile(filepath.Join(dir, "journal"), os.O_RDWR|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		return nil, err
	}
	j, lines, size := &journal{file: file}, bufio.NewReader(file), int64(0)
	for {
		line, err := lines.ReadBytes('\n')
		if err == io.EOF {
			// A line without its end belongs to a write that was never acknowledged.
			return j, errors.Join(file.Truncate(size), file.Sync())
		}
		if err == nil {
			err = j.replay(line)
		}
		if err != nil {
			return nil, errors.Join(err, file.Close())
		}
		size += int64(len(line))
	}
}

func (j *journal) Write(batch []logmanager.Write) error {
	if j.failed == nil {
		j.failed = j.write(batch)
	}
	return j.failed
}

func (j *journal) write(batch []logmanager.Write) error {
	var writes []journalWrite
	for _, w := range batch {
		var frames [][]byte
		for _, e := range w.Entries {
			frames = append(frames, e.AppendFrame(nil))
		}
		w.Entries = nil
		writes = append(writes, journalWrite{w, frames})
	}
	line, err := json.Marshal(writes)
	if err != nil {
		return err
	}
	_, err = j.file.Write(append(line, '\n'))
	return errors.Join(err, j.file.Sync(), j.replay(line))
}

// replay executes a line of the file on the log in memory.
func (j *journal) replay(line []byte) error {
	var writes []journalWrite
	if err := json.Unmarshal(line, &writes); err != nil {
		return err
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, w := range writes {
		if w.HardState != nil {
			j.hard = *w.HardState
		}
		if w.Reset != (raft.LogID{}) {
			j.base, j.entries = w.Reset, nil
		}
		if w.Truncate != 0 {
			j.entries = slices.DeleteFunc(j.entries, func(e raft.Entry) bool { return e.Index >= w.Truncate })
		}
		for _, frame := range w.Frames {
			e, _, err := raft.DecodeFrame(frame)
			if err != nil {
				return err
			}
			if want := j.base.Index + raft.Index(len(j.entries)) + 1; e.Index != want {
				return fmt.Errorf("the journal got entry %d instead of %d", e.Index, want)
			}
			j.entries = append(j.entries, e)
		}
		if w.Compact > j.base.Index {
			count := int(w.Compact - j.base.Index)
			j.base = j.entries[count-1].ID()
			j.entries = slices.Delete(j.entries, 0, count)
		}
	}
	return nil
}

func (j *journal) Load(raft.GroupID) (logmanager.Stored, error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	stored := logmanager.Stored{HardState: j.hard, Base: j.base, Last: j.base}
	for i, e := range j.entries {
		if i == 0 || e.Term != stored.Last.Term {
			stored.Runs = append(stored.Runs, logmanager.Run{First: e.Index, Term: e.Term})
		}
		if e.Kind == raft.EntryConfiguration {
			stored.Configurations = append(stored.Configurations, e)
		}
		stored.Last = e.ID()
	}
	return stored, nil
}

func (j *journal) Read(_ raft.GroupID, lo, hi raft.Index, maxBytes int, dst []raft.Entry) ([]raft.Entry, error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if lo <= j.base.Index {
		return dst, raft.ErrCompacted
	}
	for i := lo; i <= min(hi, j.base.Index+raft.Index(len(j.entries))); i++ {
		frame := j.entries[i-j.base.Index-1].AppendFrame(nil)
		maxBytes -= len(frame)
		if maxBytes < 0 && i > lo {
			break
		}
		e, _, err := raft.DecodeFrame(frame)
		if err != nil {
			return dst, err
		}
		dst = append(dst, e)
	}
	return dst, nil
}

func (j *journal) Close() error { return j.file.Close() }
