package vfs

import (
	"fmt"
	"hash"
	"hash/fnv"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
)

// Watch is a [Mem] that calls the hook Before ahead of each operation that modifies or syncs the file system. By
// simulating a power loss in the hook, a test covers every possible crash point.
type Watch struct {
	*Mem
	Before func(op Op, name string)
	// Skip, if not nil, selects syncs that report success but do nothing. Tests use it to inject a missing sync.
	Skip func(op Op, name string) bool
}

func (w *Watch) before(op Op, name string) {
	if w.Before != nil {
		w.Before(op, name)
	}
}

func (w *Watch) skips(op Op, name string) bool { return w.Skip != nil && w.Skip(op, name) }

// MkdirAll calls w.Before, and then creates dir.
func (w *Watch) MkdirAll(dir string) error {
	w.before(OpCreate, dir)
	return w.Mem.MkdirAll(dir)
}

// Create creates a file.
func (w *Watch) Create(name string) (File, error) {
	w.before(OpCreate, name)
	return w.wrap(name, w.Mem.Create)
}

// Open opens a file.
func (w *Watch) Open(name string) (File, error) { return w.wrap(name, w.Mem.Open) }

// OpenRead opens a file for reading.
func (w *Watch) OpenRead(name string) (File, error) { return w.wrap(name, w.Mem.OpenRead) }

func (w *Watch) wrap(name string, open func(string) (File, error)) (File, error) {
	f, err := open(name)
	if err != nil {
		return nil, err
	}
	return watchFile{f, w, name}, nil
}

// Link gives a file a second name.
func (w *Watch) Link(from, to string) error {
	w.before(OpCreate, to)
	return w.Mem.Link(from, to)
}

// Rename renames a file or directory.
func (w *Watch) Rename(from, to string) error {
	w.before(OpRename, from)
	return w.Mem.Rename(from, to)
}

// Remove removes a file or an empty directory.
func (w *Watch) Remove(name string) error {
	w.before(OpRemove, name)
	return w.Mem.Remove(name)
}

// SyncDir makes the names in dir durable.
func (w *Watch) SyncDir(dir string) error {
	w.before(OpSyncDir, dir)
	if w.skips(OpSyncDir, dir) {
		return nil
	}
	return w.Mem.SyncDir(dir)
}

// OpenDir opens a directory.
func (w *Watch) OpenDir(dir string) (Dir, error) {
	d, err := w.Mem.OpenDir(dir)
	if err != nil {
		return nil, err
	}
	return watchDir{d, w, dir}, nil
}

type watchDir struct {
	Dir
	w    *Watch
	name string
}

func (d watchDir) Sync() error {
	d.w.before(OpSyncDir, d.name)
	if d.w.skips(OpSyncDir, d.name) {
		return nil
	}
	return d.Dir.Sync()
}

type watchFile struct {
	File
	w    *Watch
	name string
}

func (f watchFile) WriteAt(p []byte, off int64) (int, error) {
	f.w.before(OpWrite, f.name)
	return f.File.WriteAt(p, off)
}

func (f watchFile) Truncate(size int64) error {
	f.w.before(OpTruncate, f.name)
	return f.File.Truncate(size)
}

func (f watchFile) Allocate(size int64) error {
	f.w.before(OpTruncate, f.name)
	return f.File.Allocate(size)
}

func (f watchFile) Sync() error {
	f.w.before(OpSync, f.name)
	if f.w.skips(OpSync, f.name) {
		return nil
	}
	return f.File.Sync()
}

func (f watchFile) SyncData() error {
	f.w.before(OpSyncData, f.name)
	if f.w.skips(OpSyncData, f.name) {
		return nil
	}
	return f.File.SyncData()
}

func (f watchFile) WriteBack(offset, size int64) error {
	f.w.before(OpSyncData, f.name)
	return f.File.WriteBack(offset, size)
}

// PowerLosses calls f with a copy of the file system for every state that a power loss could leave behind now. There is
// one state for each subset of the unsynced changes to sectors, sizes and names. f also gets a string with one digit
// per change, which is 1 if the change has survived. m itself is not modified.
//
// If the number of unsynced changes exceeds the limit "full", PowerLosses tries only a deterministic sample of the
// states, and returns false. It records a hash of each state in the given map, and skips states that are already there.
func (m *Mem) PowerLosses(
	full int, seen map[uint64]bool, f func(after *Mem, kept string),
) (complete bool) {
	m.mu.Lock()
	n := m.root.unsynced(nil, map[*memNode]bool{})
	m.mu.Unlock()
	try := func(keep func(i int) bool) {
		after, kept := m.Clone(), strings.Builder{}
		i := 0
		after.root.unsynced(func() bool {
			kept.WriteByte("01"[b2i(keep(i))])
			i++
			return keep(i - 1)
		}, map[*memNode]bool{})
		sum := fnv.New64a()
		after.root.sum(sum, "")
		if s := sum.Sum64(); !seen[s] {
			seen[s] = true
			f(after, kept.String())
		}
	}
	if n <= full {
		for set := range 1 << n {
			try(func(i int) bool { return set>>i&1 == 1 })
		}
		return true
	}
	// There are too many subsets of the unsynced changes to try them all. Try every prefix, every suffix, each change
	// alone, and all changes but one. Then try some random subsets.
	for k := range n + 1 {
		try(func(i int) bool { return i < k })
		try(func(i int) bool { return i >= k })
		try(func(i int) bool { return i == k })
		try(func(i int) bool { return i != k })
	}
	rng := rand.New(rand.NewPCG(uint64(n), 0))
	for range 1 << min(full, 6) {
		set := make([]bool, n)
		for i := range set {
			set[i] = rng.Uint64()&1 == 1
		}
		try(func(i int) bool { return set[i] })
	}
	return false
}

// sum hashes the names and the content of n and its descendants into h.
func (n *memNode) sum(h hash.Hash64, name string) {
	_, _ = fmt.Fprintf(h, "%s %v %d\n", name, n.names != nil, n.now.size) // a hash never fails
	for _, s := range n.now.sectors {
		if s == nil {
			s = &zeroSector
		}
		_, _ = h.Write(s[:])
	}
	if n.names != nil {
		for _, child := range slices.Sorted(maps.Keys(n.names.now)) {
			n.names.now[child].sum(h, name+"/"+child)
		}
	}
}

func b2i(b bool) int {
	if b {
		return 1
	}
	return 0
}

// unsynced counts the unsynced changes in n and in all files and directories that may be below n after a power loss. If
// the callback is not nil, unsynced also simulates the power loss. It calls keep() for each change, in a fixed order,
// to decide whether the change survives.
func (n *memNode) unsynced(keep func() bool, seen map[*memNode]bool) (count int) {
	if n == nil || seen[n] {
		return 0
	}
	seen[n] = true
	if n.names == nil {
		count = len(n.pending)
		if keep == nil {
			return count
		}
		for _, c := range n.pending {
			if keep() {
				n.durable.apply(c)
			}
		}
		n.durable.trim()
		n.pending = nil
		n.now = extent{slices.Clone(n.durable.sectors), n.durable.size}
		return count
	}
	d := n.names
	var below []*memNode
	for _, name := range slices.Sorted(maps.Keys(d.durable)) {
		below = append(below, d.durable[name])
	}
	count = len(d.pending)
	for _, c := range d.pending {
		below = append(below, c.node)
		if keep != nil && keep() {
			applyName(&d.durable, c)
		}
	}
	if keep != nil {
		d.pending = nil
		d.now = maps.Clone(d.durable)
		if d.now == nil {
			d.now = map[string]*memNode{}
		}
	}
	for _, child := range below {
		count += child.unsynced(keep, seen)
	}
	return count
}
