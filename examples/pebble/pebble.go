// Package pebble shows a state machine for a large state on disk, in a pebble database. After a
// restart, the member applies only the commands that the database lacks. No command waits for the
// disk. Taking a snapshot and restoring one link the tables of the database instead of copying them.
//
// It is a module of its own, so that pebble is no dependency of the library.
package pebble

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"syscall"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/raft"
)

// format is the version of the database's files. Members read each other's files in snapshots, so raise it only when
// all members run a program that can read the new format.
const format = pebble.FormatWALSyncChunks

// These are the subdirectories of a Tally's directory.
const (
	current     = "db"          // the database
	restoring   = "restoring"   // the database that Restore is writing
	restored    = "restored"    // the complete restored database, until it replaces the current one
	checkpoints = "checkpoints" // checkpoints that are being saved to snapshots
)

// applied is the database key that stores the index of the last applied entry.
var applied = []byte("applied")

// key returns the database key that stores the count for a name. The prefix prevents a collision with the key that
// stores the applied index.
func key(name []byte) []byte { return append([]byte("votes/"), name...) }

// Tally counts votes. A command is the name that gets a vote, and its result the new count.
type Tally struct {
	dir   string
	taken int // the number of checkpoints taken, which names the next one
	// ranShort is set if the last Restore has run out of room. The next one then waits until a whole copy fits.
	ranShort bool

	mu sync.RWMutex // guards db, which Restore replaces
	db *pebble.DB
}

// Open opens the database in dir, or creates it.
func Open(dir string) (*Tally, error) {
	t := &Tally{dir: dir}
	for _, interrupted := range []string{restoring, checkpoints} {
		if err := os.RemoveAll(t.path(interrupted)); err != nil {
			return nil, err
		}
	}
	if err := t.replace(); err != nil {
		return nil, err
	}
	return t, t.open()
}

func (t *Tally) path(name string) string { return filepath.Join(t.dir, name) }

// reserve is the disk space that is left for pebble's flushes and compactions, and for opening the database.
const reserve = 64 << 20

// checkRoom makes the member wait, and repeat its call, unless the disk has room for that many bytes. pebble can't undo a
// write that has failed, so ask before writing. That is reliable only if no other program takes the reserve.
func (t *Tally) checkRoom(bytes int64) error {
	usage, err := vfs.Default.GetDiskUsage(t.dir)
	if need := uint64(bytes + reserve); err == nil && usage.AvailBytes < need {
		return fmt.Errorf("%w: %s has %d bytes free, and needs %d", raft.ErrDiskFull, t.dir, usage.AvailBytes, need)
	}
	return err
}

// open uses the default logger of pebble, which ends the process when pebble can't write.
func (t *Tally) open() error {
	db, err := pebble.Open(t.path(current), &pebble.Options{FormatMajorVersion: format})
	if err != nil {
		return err
	}
	t.db = db
	return nil
}

// Close closes the database, unless a failed Restore has already closed it.
func (t *Tally) Close() error {
	if t.db == nil {
		return nil
	}
	return t.db.Close()
}

// Votes returns the votes of a name. Call it in node.Query.
func (t *Tally) Votes(name string) (int, error) {
	t.mu.RLock()
	defer t.mu.RUnlock()
	if t.db == nil {
		return 0, errors.New("the database could not be replaced: see the log of the member")
	}
	n, err := number(t.db, key([]byte(name)))
	return int(n), err
}

// number returns the value of a key, and 0 if there is none.
func number(r pebble.Reader, key []byte) (uint64, error) {
	value, closer, err := r.Get(key)
	if errors.Is(err, pebble.ErrNotFound) {
		return 0, nil
	}
	if err != nil {
		return 0, err
	}
	n := binary.BigEndian.Uint64(value)
	return n, closer.Close()
}

func encode(n uint64) []byte { return binary.BigEndian.AppendUint64(nil, n) }

// ApplyBatch implements fsm.BatchApplier. It writes the commands' effects and the applied index in one atomic pebble
// batch, so they are consistent after a crash. It does not sync: if a power loss undoes the newest batches, the member
// applies them again from the Raft log.
func (t *Tally) ApplyBatch(batch *fsm.Batch) error {
	b := t.db.NewIndexedBatch()
	defer b.Close()
	for i, e := range batch.Entries {
		name := key(e.Data)
		n, err := number(b, name)
		if err != nil {
			return err
		}
		if err := b.Set(name, encode(n+1), nil); err != nil {
			return err
		}
		batch.SetResult(i, int(n+1))
	}
	last := batch.Entries[len(batch.Entries)-1].Index
	if err := b.Set(applied, encode(uint64(last)), nil); err != nil {
		return err
	}
	if err := t.checkRoom(int64(b.Len())); err != nil {
		return err
	}
	return b.Commit(pebble.NoSync)
}

// Applied implements fsm.Durable. A synced write makes everything before it durable as well.
func (t *Tally) Applied() (raft.Index, error) {
	index, err := number(t.db, applied)
	if err != nil {
		return 0, err
	}
	return raft.Index(index), t.db.LogData(nil, pebble.Sync)
}

// Apply implements fsm.StateMachine. It is never called, because ApplyBatch is used instead.
func (t *Tally) Apply(raft.Entry) any { return nil }

// Snapshot makes a checkpoint: a second database with links to the files of the first one, which
// pebble never changes. It takes as long as a few syncs, whatever the size of the state.
func (t *Tally) Snapshot() (fsm.Saver, error) {
	t.taken++
	dir := filepath.Join(t.path(checkpoints), strconv.Itoa(t.taken))
	if err := t.db.Checkpoint(dir, pebble.WithFlushedWAL()); err != nil {
		return nil, err
	}
	return saver(dir), nil
}

// saver is the directory of a checkpoint.
type saver string

// Save adds the files of the pebble checkpoint to the snapshot. They are hard-linked if possible, and copied otherwise.
func (s saver) Save(_ context.Context, w fsm.SnapshotWriter) error {
	files, err := os.ReadDir(string(s))
	if err != nil {
		return err
	}
	for _, f := range files {
		if err := w.AddFile(f.Name(), filepath.Join(string(s), f.Name())); err != nil {
			return err
		}
	}
	return nil
}

func (s saver) Release() { _ = os.RemoveAll(string(s)) }

// Restore writes a second database, and replaces the old one when the new one is complete. So after a crash there is
// either the old state with the old index, or the new state with the new index.
func (t *Tally) Restore(r fsm.SnapshotReader) error {
	if err := t.prepareIfRoom(r); err != nil {
		return err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	err := t.db.Close()
	t.db = nil
	if err != nil {
		return err
	}
	if err := t.rename(restoring, restored); err != nil {
		return err
	}
	if err := t.replace(); err != nil {
		return err
	}
	return t.open()
}

// prepareIfRoom calls prepare, and returns raft.ErrDiskFull if the files don't fit. Links need no room, but only an attempt
// shows whether the tables can be linked.
func (t *Tally) prepareIfRoom(r fsm.SnapshotReader) error {
	var need int64
	if t.ranShort {
		need = r.Meta().Bytes
	}
	if err := t.checkRoom(need); err != nil {
		return err
	}
	err := t.prepare(r)
	if errors.Is(err, syscall.ENOSPC) {
		err = fmt.Errorf("%w: %w", raft.ErrDiskFull, err)
	}
	t.ranShort = errors.Is(err, raft.ErrDiskFull)
	if err != nil {
		return errors.Join(err, os.RemoveAll(t.path(restoring)))
	}
	return nil
}

// prepare puts a snapshot's files into a temporary database, and stores the snapshot's last index there as the
// applied index.
func (t *Tally) prepare(r fsm.SnapshotReader) error {
	if err := os.RemoveAll(t.path(restoring)); err != nil {
		return err
	}
	if err := os.MkdirAll(t.path(restoring), 0o700); err != nil {
		return err
	}
	for _, name := range r.Files() {
		if err := takeFile(r, name, filepath.Join(t.path(restoring), name)); err != nil {
			return err
		}
		if err := t.checkRoom(0); err != nil {
			return err
		}
	}
	db, err := pebble.Open(t.path(restoring), &pebble.Options{FormatMajorVersion: format})
	if err != nil {
		return err
	}
	err = db.Set(applied, encode(uint64(r.Meta().Last.Index)), pebble.Sync)
	return errors.Join(err, db.Close(), syncDir(t.path(restoring)))
}

// replace replaces the current database by the restored one, if there is one. If a crash interrupts
// it, Open continues.
func (t *Tally) replace() error {
	if _, err := os.Stat(t.path(restored)); errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err := os.RemoveAll(t.path(current)); err != nil {
		return err
	}
	return t.rename(restored, current)
}

func (t *Tally) rename(from, to string) error {
	if err := os.Rename(t.path(from), t.path(to)); err != nil {
		return err
	}
	return syncDir(t.dir)
}

// takeFile links a table, because pebble never changes one. It copies the other files, which are small: pebble may
// reuse the file of a write-ahead log, and that would damage the snapshot.
func takeFile(r fsm.SnapshotReader, name, to string) error {
	if filepath.Ext(name) == ".sst" {
		return fsm.LinkFile(r, name, to)
	}
	return copyFile(r, name, to)
}

func copyFile(r fsm.SnapshotReader, name, to string) error {
	in, err := r.OpenFile(name)
	if err != nil {
		return err
	}
	defer in.Close()
	out, err := os.Create(to)
	if err != nil {
		return err
	}
	_, err = io.Copy(out, in)
	return errors.Join(err, out.Sync(), out.Close())
}

// syncDir fsyncs a directory, so that files that were created or renamed in it survive a power loss.
func syncDir(path string) error {
	dir, err := vfs.Default.OpenDir(path)
	if err != nil {
		return err
	}
	return errors.Join(dir.Sync(), dir.Close())
}
