package vfs

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
)

// SectorBytes is the size of a sector. A crash leaves each sector of a [Mem] either old or new,
// never a mixture.
const SectorBytes = 512

// sector is immutable once it is in a file, because the durable and the current content share it. A nil *sector
// stands for zeros.
type sector = [SectorBytes]byte

var zeroSector sector

// extent is the content of a file at one moment.
type extent struct {
	sectors []*sector
	size    int64
}

// memContent is the content of an in-memory file. It has the version that survives a power loss, the version that
// readers see, and the list of unsynced changes.
type memContent struct {
	durable, now extent
	pending      []change
}

// change is an unsynced change to a file. If change.at is negative, it sets the file's size. Otherwise it replaces the
// sector with that index.
type change struct {
	at   int
	to   *sector
	size int64
}

func (e *extent) apply(c change) {
	if c.at >= 0 {
		for len(e.sectors) <= c.at {
			e.sectors = append(e.sectors, nil)
		}
		e.sectors[c.at] = c.to
		return
	}
	e.size = c.size
	e.trim()
}

// trim discards the data beyond e.size, so that a file that grows again has zeros there.
func (e *extent) trim() {
	whole := int((e.size + SectorBytes - 1) / SectorBytes)
	if len(e.sectors) > whole {
		clear(e.sectors[whole:])
		e.sectors = e.sectors[:whole]
	}
	rest := int(e.size % SectorBytes)
	if rest == 0 {
		return
	}
	if last := e.sector(whole - 1); last != nil {
		cut := new(sector)
		copy(cut[:rest], last[:])
		e.sectors[whole-1] = cut
	}
}

func (e *extent) sector(i int) *sector {
	if i < len(e.sectors) {
		return e.sectors[i]
	}
	return nil
}

func (c *memContent) step(ch change) {
	c.now.apply(ch)
	c.pending = append(c.pending, ch)
}

func (c *memContent) write(p []byte, off int64) {
	if end := off + int64(len(p)); end > c.now.size {
		c.step(change{at: -1, size: end})
	}
	count := int((off+int64(len(p))-1)/SectorBytes-off/SectorBytes) + 1
	var slab []sector
	for len(p) > 0 {
		i, from := int(off/SectorBytes), int(off%SectorBytes)
		n := min(len(p), SectorBytes-from)
		old := c.now.sector(i)
		if old == nil && string(p[:n]) == string(zeroSector[:n]) && c.durable.sector(i) == nil {
			// Zeros are being written to a sector that is already zero, so there is nothing to store.
		} else {
			if len(slab) == 0 {
				slab = make([]sector, min(count, 64))
			}
			s := &slab[0]
			slab = slab[1:]
			if old != nil {
				*s = *old
			}
			copy(s[from:], p[:n])
			c.step(change{at: i, to: s})
		}
		p, off, count = p[n:], off+int64(n), count-1
	}
}

func (c *memContent) read(p []byte, off int64) int {
	if off >= c.now.size {
		return 0
	}
	p = p[:min(int64(len(p)), c.now.size-off)]
	for done := 0; done < len(p); {
		at := off + int64(done)
		from := int(at % SectorBytes)
		n := min(len(p)-done, SectorBytes-from)
		if s := c.now.sector(int(at / SectorBytes)); s != nil {
			copy(p[done:done+n], s[from:])
		} else {
			clear(p[done : done+n])
		}
		done += n
	}
	return len(p)
}

func (c *memContent) sync() {
	for _, ch := range c.pending {
		c.durable.apply(ch)
	}
	c.pending = c.pending[:0]
}

// crash simulates a power loss for one file. If several unsynced writes to a sector survive, the last one wins, so that
// a sector never ends up with a mixture of writes.
func (c *memContent) crash(keep Keep, rng *rand.Rand) {
	for _, ch := range c.pending {
		if keep == KeepAll || (keep == KeepSome && rng.Uint64()&1 == 1) {
			c.durable.apply(ch)
		}
	}
	c.durable.trim()
	c.pending = nil
	c.now = extent{append([]*sector(nil), c.durable.sectors...), c.durable.size}
}

// memFile is an open file of a [Mem].
type memFile struct {
	mem        *Mem
	node       *memNode
	name       string // the name under which the file was opened
	readOnly   bool
	generation int
	closed     bool
}

// begin counts an operation on the file, and returns the error with which it must fail. The caller
// holds the lock.
func (f *memFile) begin(op Op) error {
	switch {
	case f.closed:
		return fileError(op.String(), fs.ErrClosed)
	case f.generation != f.mem.generation:
		return fileError(op.String(), ErrCrashed)
	case f.readOnly && op != OpRead:
		return fileError(op.String(), fs.ErrPermission)
	}
	var named *fs.PathError
	if err := f.mem.begin(op, ""); errors.As(err, &named) {
		return fileError(named.Op, named.Err)
	}
	return nil
}

func fileError(op string, err error) error { return fmt.Errorf("%s: %w", op, err) }

// ReadAt reads the current content, whether or not it is durable.
func (f *memFile) ReadAt(p []byte, off int64) (int, error) {
	f.mem.mu.Lock()
	defer f.mem.mu.Unlock()
	if err := f.begin(OpRead); err != nil {
		return 0, err
	}
	if off < 0 {
		return 0, fileError("read", fs.ErrInvalid)
	}
	n := f.node.read(p, off)
	if n < len(p) {
		return n, io.EOF
	}
	return n, nil
}

// WriteAt writes p, which is not durable until the next sync. If the disk fills up, it writes the part that fits.
func (f *memFile) WriteAt(p []byte, off int64) (int, error) {
	f.mem.mu.Lock()
	defer f.mem.mu.Unlock()
	if err := f.begin(OpWrite); err != nil {
		return 0, err
	}
	if off < 0 {
		return 0, fileError("write", fs.ErrInvalid)
	}
	fits := len(p)
	if more := off + int64(fits) - f.node.now.size; more > 0 {
		fits = int(max(int64(fits)-max(more-f.mem.free(), 0), 0))
	}
	if fits > 0 {
		f.node.write(p[:fits], off)
	}
	if fits < len(p) {
		return fits, fileError("write", ErrNoSpace)
	}
	return fits, nil
}

// Truncate sets the size.
func (f *memFile) Truncate(size int64) error {
	f.mem.mu.Lock()
	defer f.mem.mu.Unlock()
	if err := f.begin(OpTruncate); err != nil {
		return err
	}
	if size < 0 {
		return fileError("truncate", fs.ErrInvalid)
	}
	f.node.step(change{at: -1, size: size})
	return nil
}

// Allocate reserves the space, or fails and reserves nothing.
func (f *memFile) Allocate(size int64) error {
	f.mem.mu.Lock()
	defer f.mem.mu.Unlock()
	if err := f.begin(OpTruncate); err != nil {
		return err
	}
	more := size - f.node.now.size
	if more <= 0 {
		return nil
	}
	if f.mem.free() < more {
		return fileError("allocate", ErrNoSpace)
	}
	f.node.step(change{at: -1, size: size})
	return nil
}

// Sync makes the file's content and size durable. If Sync fails because of an injected fault, the unsynced changes stay
// visible to readers, but no later Sync makes them durable. That imitates kernels that mark dirty pages clean after a
// write error.
func (f *memFile) Sync() error { return f.syncAs(OpSync) }

// SyncData is like Sync, but counts as OpSyncData for statistics and fault injection.
func (f *memFile) SyncData() error { return f.syncAs(OpSyncData) }

// WriteBack makes nothing durable. For statistics and fault injection, it counts as a call of SyncData.
func (f *memFile) WriteBack(int64, int64) error {
	f.mem.mu.Lock()
	defer f.mem.mu.Unlock()
	return f.beginSync(OpSyncData)
}

func (f *memFile) syncAs(op Op) error {
	f.mem.mu.Lock()
	defer f.mem.mu.Unlock()
	if err := f.beginSync(op); err != nil {
		return err
	}
	f.node.sync()
	return nil
}

func (f *memFile) beginSync(op Op) error {
	err := f.begin(op)
	if err != nil && !errors.Is(err, ErrCrashed) {
		f.node.pending = nil
	}
	return err
}

// Size returns the file's current size, including unsynced writes.
func (f *memFile) Size() (int64, error) {
	f.mem.mu.Lock()
	defer f.mem.mu.Unlock()
	if err := f.begin(OpRead); err != nil {
		return 0, err
	}
	return f.node.now.size, nil
}

// Close closes the file, without syncing it.
func (f *memFile) Close() error {
	f.mem.mu.Lock()
	defer f.mem.mu.Unlock()
	if f.closed {
		return fileError("close", fs.ErrClosed)
	}
	f.closed = true
	delete(f.mem.open, f)
	return nil
}
