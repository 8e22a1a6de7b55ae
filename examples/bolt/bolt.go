// Package bolt shows a state machine that keeps its state on disk, in a bbolt database. After a
// restart, the member applies only the commands that the database lacks.
//
// This is the simplest way, but each batch of commands waits for the disk. The example in
// examples/pebble does not.
package bolt

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"sync"
	"syscall"

	"go.etcd.io/bbolt"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/raft"
)

// mapSize is the size of the database's initial memory map. To grow the map, a write transaction must wait for all
// read transactions, such as that of a snapshot being saved. So the map is larger than the database will ever be.
const mapSize = 1 << 30

// votes is the bucket with the state. The bucket's sequence number stores the index of the last applied entry, and so
// must not be used for anything else.
var votes = []byte("votes")

// Tally counts votes. A command is the name that gets a vote, and its result the new count.
type Tally struct {
	path string

	mu sync.RWMutex // guards db, which Restore replaces
	db *bbolt.DB
}

// Open opens the database at path, or creates it.
func Open(path string) (*Tally, error) {
	t := &Tally{path: path}
	if err := os.Remove(t.restored()); err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, err
	}
	return t, t.open()
}

// restored returns the name of the database that Restore prepares.
func (t *Tally) restored() string { return t.path + ".restored" }

// open opens the database without the option NoSync. Syncing only in Applied would be faster. But a power loss could
// then corrupt the database, and not only lose recent writes, because the disk may write a page before the pages that
// it refers to.
func (t *Tally) open() error {
	db, err := bbolt.Open(t.path, 0o600, &bbolt.Options{InitialMmapSize: mapSize})
	if err != nil {
		return err
	}
	t.db = db
	// Write only to a new database, so that a member can restart on a full disk.
	isNew := false
	err = db.View(func(tx *bbolt.Tx) error {
		isNew = tx.Bucket(votes) == nil
		return nil
	})
	if isNew {
		err = db.Update(func(tx *bbolt.Tx) error {
			_, err := tx.CreateBucket(votes)
			return err
		})
	}
	return errors.Join(err, syncDir(filepath.Dir(t.path)))
}

// Close closes the database. It waits for a snapshot that is being saved.
func (t *Tally) Close() error { return t.db.Close() }

// Votes returns the votes of a name. Call it in node.Query.
func (t *Tally) Votes(name string) (n int, err error) {
	t.mu.RLock()
	defer t.mu.RUnlock()
	err = t.db.View(func(tx *bbolt.Tx) error {
		n = count(tx.Bucket(votes), []byte(name))
		return nil
	})
	return n, err
}

func count(b *bbolt.Bucket, name []byte) int {
	if v := b.Get(name); v != nil {
		return int(binary.BigEndian.Uint64(v))
	}
	return 0
}

// readme:begin

// ApplyBatch implements fsm.BatchApplier. One transaction has the effects of all commands, and the
// index of the last one: after a crash, either both are in the database or neither is.
func (t *Tally) ApplyBatch(batch *fsm.Batch) error {
	err := t.db.Update(func(tx *bbolt.Tx) error {
		b := tx.Bucket(votes)
		for i, e := range batch.Entries {
			if len(e.Data) == 0 || len(e.Data) > bbolt.MaxKeySize {
				// Report bad input as the result. Returning an error would stop every member.
				batch.SetResult(i, fmt.Errorf("a name has 1 to %d bytes", bbolt.MaxKeySize))
				continue
			}
			n := count(b, e.Data) + 1
			if err := b.Put(e.Data, binary.BigEndian.AppendUint64(nil, uint64(n))); err != nil {
				return err
			}
			batch.SetResult(i, n)
		}
		return b.SetSequence(uint64(batch.Entries[len(batch.Entries)-1].Index))
	})
	return markFullDisk(err)
}

// markFullDisk makes the member wait for room, and repeat its call, if a write has found no space. Every other error stops
// the member. That includes a failed sync, after which nobody knows what is on the disk.
func markFullDisk(err error) error {
	failed, ok := errors.AsType[*os.PathError](err)
	if ok && failed.Op != "sync" && (errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT)) {
		return fmt.Errorf("%w: %w", raft.ErrDiskFull, err)
	}
	return err
}

// Applied implements fsm.Durable. It need not sync, because bbolt syncs every write transaction.
func (t *Tally) Applied() (index raft.Index, err error) {
	err = t.db.View(func(tx *bbolt.Tx) error {
		index = raft.Index(tx.Bucket(votes).Sequence())
		return nil
	})
	return index, err
}

// readme:end

// Apply implements fsm.StateMachine. It is never called, because ApplyBatch is used instead.
func (t *Tally) Apply(raft.Entry) any { return nil }

// Snapshot begins a read transaction, which keeps seeing the current state, whatever is written later.
func (t *Tally) Snapshot() (fsm.Saver, error) {
	tx, err := t.db.Begin(false)
	if err != nil {
		return nil, err
	}
	return saver{tx}, nil
}

type saver struct{ tx *bbolt.Tx }

// Save writes a copy of the database as the stream of the snapshot, while other transactions write.
// If the member stops, w returns an error, and so does Save.
func (s saver) Save(_ context.Context, w fsm.SnapshotWriter) error {
	_, err := s.tx.WriteTo(w)
	return err
}

// Release ends the read transaction. Until then, the database can't reuse any page that the transaction can see.
func (s saver) Release() { _ = s.tx.Rollback() }

// Restore writes a second database, and replaces the old one with a single rename. So after a crash there is either
// the old state with the old index, or the new state with the new index. Restore waits for a snapshot that is being
// saved, which still needs the old database.
func (t *Tally) Restore(r fsm.SnapshotReader) error {
	if err := t.prepare(r); err != nil {
		_ = os.Remove(t.restored()) // this only frees space
		return markFullDisk(err)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if err := t.db.Close(); err != nil {
		return err
	}
	if err := os.Rename(t.restored(), t.path); err != nil {
		return err
	}
	return t.open()
}

// prepare writes the database that will replace the present one.
func (t *Tally) prepare(r fsm.SnapshotReader) error {
	if err := write(t.restored(), r); err != nil {
		return err
	}
	db, err := bbolt.Open(t.restored(), 0o600, nil)
	if err != nil {
		return err
	}
	// Store the snapshot's last index as the applied index. The commit also syncs the file that was just written.
	err = db.Update(func(tx *bbolt.Tx) error {
		return tx.Bucket(votes).SetSequence(uint64(r.Meta().Last.Index))
	})
	return errors.Join(err, db.Close())
}

func write(path string, r io.Reader) error {
	f, err := os.Create(path)
	if err != nil {
		return err
	}
	_, err = io.Copy(f, r)
	return errors.Join(err, f.Close())
}

// syncDir fsyncs a directory, so that files that were created or renamed in it survive a power loss.
func syncDir(dir string) error {
	if runtime.GOOS == "windows" { // Windows can't sync a directory
		return nil
	}
	d, err := os.Open(dir)
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}
