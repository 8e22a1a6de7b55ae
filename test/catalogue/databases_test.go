package catalogue

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"io"
	"os"
	"path/filepath"

	"go.etcd.io/bbolt"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/raft"
)

func must(err error) {
	if err != nil {
		panic(err)
	}
}

// storesIndex reports whether a state machine stores the index of a command that had the given result.
func (r *rules) storesIndex(result any) bool {
	_, isRefused := result.(error)
	return !isRefused || r.bug != skipsIndex
}

// bolted keeps its state in bbolt, and begins a read transaction in Snapshot. Its memory map has the default size, so a
// write has to wait for that transaction whenever the map grows.
type bolted struct {
	rules
	db *bbolt.DB
}

var bucketName = []byte("counts")

func openBolted(b bug, dir string) (fsm.StateMachine, error) {
	// No test takes away writes that lack a sync.
	db, err := bbolt.Open(filepath.Join(dir, "db"), 0o600, &bbolt.Options{NoSync: true, NoGrowSync: true})
	if err != nil {
		return nil, err
	}
	return &bolted{rules{bug: b}, db}, db.Update(func(tx *bbolt.Tx) error {
		_, err := tx.CreateBucketIfNotExists(bucketName)
		return err
	})
}

// bucket is the table of a transaction.
type bucket struct{ *bbolt.Bucket }

func (b bucket) get(key string) int64 {
	count, _ := binary.Varint(b.Get([]byte(key)))
	return count
}

func (b bucket) set(key string, count int64) {
	if count == 0 {
		must(b.Delete([]byte(key)))
		return
	}
	must(b.Put([]byte(key), binary.AppendVarint(nil, count)))
}

func (b bucket) all() counts {
	all := counts{}
	must(b.ForEach(func(key, value []byte) error {
		all[string(key)], _ = binary.Varint(value)
		return nil
	}))
	return all
}

func (m *bolted) update(change func(b bucket) error) error {
	return m.db.Update(func(tx *bbolt.Tx) error { return change(bucket{tx.Bucket(bucketName)}) })
}

func (m *bolted) read() (all counts) {
	must(m.db.View(func(tx *bbolt.Tx) error {
		all = bucket{tx.Bucket(bucketName)}.all()
		return nil
	}))
	return all
}

func (m *bolted) Apply(raft.Entry) any { panic("Apply is called instead of ApplyBatch") }

func (m *bolted) ApplyBatch(batch *fsm.Batch) error {
	storeIndex := func(b bucket) error {
		if last := len(batch.Entries) - 1; m.storesIndex(batch.Result(last)) {
			return b.SetSequence(uint64(batch.Entries[last].Index))
		}
		return nil
	}
	err := m.update(func(b bucket) error {
		m.applyBatch(b, batch)
		if m.bug == commitsTwice {
			return nil
		}
		return storeIndex(b)
	})
	if err == nil && m.bug == commitsTwice {
		err = m.update(storeIndex)
	}
	return err
}

func (m *bolted) Applied() (index raft.Index, err error) {
	err = m.db.View(func(tx *bbolt.Tx) error {
		index = raft.Index(tx.Bucket(bucketName).Sequence())
		return nil
	})
	return index, err
}

func (m *bolted) Snapshot() (fsm.Saver, error) {
	if m.bug == savesLiveState {
		return m.linesOf(m.read, nil), nil
	}
	tx, err := m.db.Begin(false)
	if err != nil {
		return nil, err
	}
	return m.linesOf(bucket{tx.Bucket(bucketName)}.all, func() { must(tx.Rollback()) }), nil
}

func (m *bolted) Restore(r fsm.SnapshotReader) error {
	saved, err := decode(r)
	return errors.Join(err, m.update(func(b bucket) error {
		m.restore(b, saved, r.Meta())
		if m.bug == restoresNoIndex {
			return nil
		}
		return b.SetSequence(uint64(r.Meta().Last.Index))
	}))
}

func (m *bolted) Close() error { return m.db.Close() }

// journaled keeps its state in memory, and appends all of it to a file after each command.
type journaled struct {
	*encoded
	file    *os.File
	applied raft.Index
}

type record struct {
	Counts  counts
	Applied raft.Index
}

func openJournaled(b bug, dir string) (fsm.StateMachine, error) {
	file, err := os.OpenFile(filepath.Join(dir, "journal"), os.O_CREATE|os.O_RDWR|os.O_APPEND, 0o600)
	if err != nil {
		return nil, err
	}
	m := &journaled{encoded: newEncoded(b), file: file}
	all, err := io.ReadAll(file)
	// A record begins with a newline, because a crash may have torn the one before.
	for line := range bytes.Lines(all) {
		var r record
		if json.Unmarshal(line, &r) == nil {
			m.counts, m.applied = r.Counts, r.Applied
		}
	}
	return m, err
}

func (m *journaled) commit() {
	line, err := json.Marshal(record{m.read(), m.applied})
	must(err)
	_, err = m.file.Write(append([]byte("\n"), line...))
	must(err)
}

func (m *journaled) Apply(e raft.Entry) any {
	result := m.encoded.Apply(e)
	if m.bug == commitsTwice {
		m.commit()
	}
	if m.storesIndex(result) {
		m.applied = e.Index
	}
	m.commit()
	return result
}

func (m *journaled) Applied() (raft.Index, error) { return m.applied, nil }

func (m *journaled) Restore(r fsm.SnapshotReader) error {
	err := m.encoded.Restore(r)
	if m.bug != restoresNoIndex {
		m.applied = r.Meta().Last.Index
	}
	if m.bug != storesNoRestore {
		m.commit()
	}
	return err
}

func (m *journaled) Close() error { return m.file.Close() }
