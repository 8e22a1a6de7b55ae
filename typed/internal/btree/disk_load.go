package btree

import (
	"context"
	"encoding/binary"
	"io"
	"iter"
	"strings"
	"time"

	"github.com/jraft-go/jraft/internal/kv"
)

// This file fills new ranges of the store, with a bounded amount of memory. No crash exposes a range that is half full,
// because a range counts only once a checkpoint names it.

// loadBatchBytes is the size of the batches in which a new range is written.
const loadBatchBytes = 4 << 20

// fill writes entries, in any order, into a new range, and returns its number.
func (d *Disk) fill(entries iter.Seq2[string, []byte]) uint64 {
	number := d.newRange()
	var batch kv.Batch
	defer func() {
		if batch != nil {
			batch.Discard()
		}
	}()
	commit := func() {
		full := batch
		batch = nil
		d.check(full.Commit())
	}
	buffer, size := prefixOf(number), 0
	for key, value := range entries {
		if batch == nil {
			batch, size = d.store.NewBatch(), 0
		}
		buffer = append(buffer[:prefixBytes], key...)
		batch.Set(buffer, value)
		size += len(buffer) + len(value) + itemBytes
		if size >= loadBatchBytes {
			commit()
		}
	}
	if batch != nil {
		commit()
	}
	return number
}

// Load returns a tree on disk with the given entries, of which there should be n. It returns nil if there are fewer
// distinct keys. The entries may come in any order, and their values are copied.
func (d *Disk) Load(n int, entries iter.Seq2[string, []byte]) *Tree {
	task := d.newTask("loading a Map onto the disk", n)
	count, sorted, previous := 0, true, ""
	number := d.fill(func(yield func(string, []byte) bool) {
		for key, value := range entries {
			sorted, previous = sorted && (count == 0 || key > previous), key
			count++
			task.step()
			if !yield(key, value) {
				return
			}
		}
	})
	t := &Tree{Snapshot: Snapshot{len: n, base: d.baseAt(number)}}
	if count == n && !sorted {
		count = 0
		for range t.Scan("checking a loaded Map") {
			count++
		}
	}
	if count != n {
		return nil
	}
	return t
}

// buildIndex writes the index that k defines for the entries of s.
func (d *Disk) buildIndex(s Snapshot, k Keyer) *Index {
	count := 0
	number := d.fill(func(yield func(string, []byte) bool) {
		for e := range s.Scan("building the index " + k.Name()) {
			for _, position := range k.Positions(e.Key(), e.Value()) {
				count++
				if !yield(position, present) {
					return
				}
			}
		}
	})
	x := &Index{keyer: k, entries: &Tree{Snapshot: Snapshot{base: d.baseAt(number)}}}
	if k.Unique() {
		task, previous := d.newTask("checking the unique index "+k.Name(), count), ""
		for e := range x.entries.Entries() {
			if indexKey, _ := k.Split(e.Key()); strings.HasPrefix(previous, indexKey) {
				x.duplicates++
			}
			previous = e.Key()
			task.step()
		}
	}
	return x
}

// Scan is like [Snapshot.Entries]. If the entries are on disk and the loop takes long, Scan logs its progress under the
// given description. Like an error of the disk, a stop of the member makes it panic.
func (s Snapshot) Scan(work string) iter.Seq[Entry] {
	if s.base == nil {
		return s.Entries()
	}
	return func(yield func(Entry) bool) {
		task := s.base.disk.newTask(work, s.len)
		s.visit(Span{}, func(e Entry) bool {
			task.step()
			return yield(e)
		})
	}
}

// task reports the progress of work whose duration grows with a tree, and ends that work when the member stops.
type task struct {
	disk        *Disk
	work        string
	done, total int
	loggedAt    time.Time
}

const (
	taskLogInterval = 5 * time.Second
	// taskSteps is the number of entries after which a task reads the clock again.
	taskSteps = 64
)

func (d *Disk) newTask(work string, total int) *task {
	return &task{disk: d, work: work, total: total, loggedAt: time.Now()}
}

func (t *task) step() {
	t.done++
	if t.done%taskSteps != 0 {
		return
	}
	t.disk.check(context.Cause(t.disk.life))
	t.disk.progress.Add(taskSteps)
	if time.Since(t.loggedAt) >= taskLogInterval {
		t.loggedAt = time.Now()
		t.disk.log.Info("typed: "+t.work, "entries", t.done, "of", t.total)
	}
}

// chunkBytes is the largest value in a range that holds a stream of bytes.
const chunkBytes = 64 << 10

// writeStream stores the bytes that write produces in a new range. It returns the range's number, and their size.
func (d *Disk) writeStream(write func(io.Writer) error) (number uint64, size int, err error) {
	number = d.fill(func(yield func(string, []byte) bool) {
		err = write(writerFunc(func(p []byte) {
			for len(p) > 0 {
				n := min(len(p), chunkBytes)
				// fill never ends its loop early.
				yield(string(binary.BigEndian.AppendUint64(nil, uint64(size))), p[:n])
				size, p = size+n, p[n:]
			}
		}))
		if id := d.program.Imports; id != "" {
			yield(importsKey, []byte(id))
		}
		if id := d.program.Executable; id != "" {
			yield(programKey, []byte(id))
		}
	})
	return number, size, err
}

type writerFunc func([]byte)

func (f writerFunc) Write(p []byte) (int, error) {
	f(p)
	return len(p), nil
}

// streamReader reads what [Disk.writeStream] has stored. Each chunk is stored under its offset.
type streamReader struct {
	base   *storedRange
	offset uint64
	rest   []byte
}

func (r *streamReader) Read(p []byte) (int, error) {
	if len(r.rest) == 0 {
		r.rest = r.base.get(string(binary.BigEndian.AppendUint64(nil, r.offset)))
		r.offset += uint64(len(r.rest))
	}
	if len(r.rest) == 0 {
		return 0, io.EOF
	}
	n := copy(p, r.rest)
	r.rest = r.rest[n:]
	return n, nil
}
