package vfs

import (
	"fmt"
	"io/fs"
	"maps"
	"math/rand/v2"
	"path"
	"path/filepath"
	"slices"
	"sync"
)

// Mem is an in-memory file system that can simulate a power loss. It distinguishes durable from written data: for
// each file it keeps the writes since the last sync, in sectors of 512 bytes, and for each directory the changed
// names since the last SyncDir. [Mem.Crash] chooses which of these changes survive.
//
// It is deterministic: the same calls and the same random source give the same content. It may be
// used concurrently, but is not deterministic then.
type Mem struct {
	mu         sync.Mutex
	rng        *rand.Rand
	root       *memNode
	generation int // incremented by each crash, which invalidates all open files
	locks      map[string]string

	counts [opKinds]uint64
	faults []fault
	stop   uint64 // once this many changes have begun, every operation fails; 0 disables this

	open     map[any]*memNode // open files and directories, by their handles
	maxOpen  int              // the limit on open files and locks, or negative for no limit
	capacity int64            // the size of the disk in bytes, or negative for no limit
	// windows is true if open files can't be renamed or removed, as on Windows. See UseWindowsRules.
	windows bool
	// block is the block size for simulated direct I/O, or 0 if direct I/O is disabled. See UseDirectWrites.
	block int64
}

// NewMem returns an empty file system. It uses rng to choose which changes survive a crash.
func NewMem(rng *rand.Rand) *Mem {
	return &Mem{
		rng: rng, root: newMemDir(), locks: map[string]string{}, open: map[any]*memNode{},
		maxOpen: -1, capacity: -1,
	}
}

// memNode is a file or a directory.
type memNode struct {
	memContent           // used if the node is a file
	names      *memNames // the entries of a directory, or nil for a file
}

func newMemDir() *memNode { return &memNode{names: &memNames{}} }

// find returns the node at name in the current state, including changes that are not synced.
func (m *Mem) find(name string) (*memNode, error) {
	n := m.root
	for _, part := range split(name) {
		if n.names == nil {
			return nil, pathError("open", name, fs.ErrNotExist)
		}
		n = n.names.now[part]
		if n == nil {
			return nil, pathError("open", name, fs.ErrNotExist)
		}
	}
	return n, nil
}

// parent returns the directory that contains name, and the last part of name.
func (m *Mem) parent(name string) (*memNames, string, error) {
	name = filepath.ToSlash(name)
	d, err := m.find(path.Dir(name))
	if err != nil {
		return nil, "", err
	}
	if d.names == nil || path.Base(name) == "." {
		return nil, "", pathError("open", name, fs.ErrInvalid)
	}
	return d.names, path.Base(name), nil
}

// MkdirAll creates dir and its missing parents, durably.
func (m *Mem) MkdirAll(dir string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if err := m.begin(OpCreate, dir); err != nil {
		return err
	}
	n := m.root
	for _, part := range split(dir) {
		if n.names == nil {
			return pathError("mkdir", dir, fs.ErrExist)
		}
		child := n.names.now[part]
		if child == nil {
			child = newMemDir()
			n.names.add(part, child)
			n.names.sync()
		}
		n = child
	}
	if n.names == nil {
		return pathError("mkdir", dir, fs.ErrExist)
	}
	return nil
}

// Create creates a file.
func (m *Mem) Create(name string) (File, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if err := m.begin(OpCreate, name); err != nil {
		return nil, err
	}
	d, last, err := m.parent(name)
	if err != nil {
		return nil, err
	}
	if d.now[last] != nil {
		return nil, pathError("create", name, fs.ErrExist)
	}
	if err := m.checkLimit(name); err != nil {
		return nil, err
	}
	n := &memNode{}
	d.add(last, n)
	return m.opened(n, name, false), nil
}

// Open opens a file.
func (m *Mem) Open(name string) (File, error) { return m.openFile(name, false) }

func (m *Mem) openFile(name string, readOnly bool) (File, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if err := m.begin(OpOpen, name); err != nil {
		return nil, err
	}
	n, err := m.find(name)
	if err != nil {
		return nil, err
	}
	if n.names != nil {
		return nil, pathError("open", name, fs.ErrInvalid)
	}
	if err := m.checkLimit(name); err != nil {
		return nil, err
	}
	return m.opened(n, name, readOnly && m.windows), nil
}

func (m *Mem) opened(n *memNode, name string, readOnly bool) File {
	f := &memFile{mem: m, node: n, name: clean(name), readOnly: readOnly,
		generation: m.generation}
	m.open[f] = n
	return f
}

// checkLimit returns an error if no more files may be open.
func (m *Mem) checkLimit(name string) error {
	if m.maxOpen >= 0 && len(m.open)+len(m.locks) >= m.maxOpen {
		return pathError("open", name, ErrNoFiles)
	}
	return nil
}

// OpenRead is like Open. The file rejects writes only after [Mem.UseWindowsRules].
func (m *Mem) OpenRead(name string) (File, error) { return m.openFile(name, true) }

// Link gives a file a second name.
func (m *Mem) Link(from, to string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if err := m.begin(OpCreate, to); err != nil {
		return err
	}
	n, err := m.find(from)
	if err != nil {
		return err
	}
	d, last, err := m.parent(to)
	if err != nil {
		return err
	}
	if n.names != nil {
		return pathError("link", from, fs.ErrInvalid)
	}
	if d.now[last] != nil {
		return pathError("link", to, fs.ErrExist)
	}
	d.add(last, n)
	return nil
}

// Rename renames a file or directory within its directory.
func (m *Mem) Rename(from, to string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if err := m.begin(OpRename, from); err != nil {
		return err
	}
	to = clean(to)
	d, a, err := m.parent(from)
	if err != nil {
		return err
	}
	if path.Dir(clean(from)) != path.Dir(to) {
		return pathError("rename", to, fs.ErrInvalid)
	}
	n := d.now[a]
	if n == nil {
		return pathError("rename", from, fs.ErrNotExist)
	}
	if old := d.now[path.Base(to)]; old != nil && (old.names != nil || n.names != nil) {
		return pathError("rename", to, fs.ErrExist)
	}
	if err := m.checkClosed(OpRename, from, to); err != nil {
		return err
	}
	d.rename(a, path.Base(to), n)
	return nil
}

// Remove removes a file or an empty directory.
func (m *Mem) Remove(name string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if err := m.begin(OpRemove, name); err != nil {
		return err
	}
	d, last, err := m.parent(name)
	if err != nil {
		return err
	}
	n := d.now[last]
	if n == nil {
		return pathError("remove", name, fs.ErrNotExist)
	}
	if n.names != nil && len(n.names.now) > 0 {
		return pathError("remove", name, fs.ErrInvalid)
	}
	if err := m.checkClosed(OpRemove, name); err != nil {
		return err
	}
	d.remove(last)
	return nil
}

// List returns the names in dir, sorted.
func (m *Mem) List(dir string) ([]string, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if err := m.begin(OpList, dir); err != nil {
		return nil, err
	}
	n, err := m.find(dir)
	if err != nil {
		return nil, err
	}
	if n.names == nil {
		return nil, pathError("list", dir, fs.ErrInvalid)
	}
	return slices.Sorted(maps.Keys(n.names.now)), nil
}

// SyncDir makes the names in dir durable.
func (m *Mem) SyncDir(dir string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if err := m.begin(OpSyncDir, dir); err != nil {
		return err
	}
	if err := m.checkLimit(dir); err != nil {
		return err
	}
	n, err := m.findDir(dir)
	if err != nil {
		return err
	}
	n.names.sync()
	return nil
}

func (m *Mem) findDir(dir string) (*memNode, error) {
	n, err := m.find(dir)
	if err == nil && n.names == nil {
		err = pathError("open", dir, fs.ErrInvalid)
	}
	return n, err
}

// OpenDir opens a directory.
func (m *Mem) OpenDir(dir string) (Dir, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if err := m.begin(OpOpen, dir); err != nil {
		return nil, err
	}
	if err := m.checkLimit(dir); err != nil {
		return nil, err
	}
	n, err := m.findDir(dir)
	if err != nil {
		return nil, err
	}
	d := &memDir{m, n, dir, m.generation}
	m.open[d] = n
	return d, nil
}

type memDir struct {
	mem        *Mem
	node       *memNode
	name       string
	generation int
}

// Sync makes the names in the directory durable.
func (d *memDir) Sync() error {
	d.mem.mu.Lock()
	defer d.mem.mu.Unlock()
	if d.generation != d.mem.generation {
		return pathError("sync", d.name, ErrCrashed)
	}
	if err := d.mem.begin(OpSyncDir, d.name); err != nil {
		return err
	}
	d.node.names.sync()
	return nil
}

func (d *memDir) Close() error {
	d.mem.mu.Lock()
	defer d.mem.mu.Unlock()
	delete(d.mem.open, d)
	return nil
}

// Lock acquires the lock with the given name. A simulated crash releases it.
func (m *Mem) Lock(name, holder string) (Lock, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if err := m.begin(OpOpen, name); err != nil {
		return nil, err
	}
	name = clean(name)
	if by, held := m.locks[name]; held {
		return nil, pathError("lock", name, fmt.Errorf("%w by %s", ErrLocked, by))
	}
	if err := m.checkLimit(name); err != nil {
		return nil, err
	}
	m.locks[name] = holder
	return &memLock{m, name, m.generation}, nil
}

type memLock struct {
	mem        *Mem
	name       string
	generation int
}

// Check always succeeds, because an in-memory lock has no file that could be removed.
func (l *memLock) Check() error { return nil }

// Close releases the lock, unless a crash has done so.
func (l *memLock) Close() error {
	l.mem.mu.Lock()
	defer l.mem.mu.Unlock()
	if l.generation == l.mem.generation {
		delete(l.mem.locks, l.name)
		l.generation = -1
	}
	return nil
}

func pathError(op, name string, err error) error {
	return &fs.PathError{Op: op, Path: name, Err: err}
}

// clean returns the canonical form of a name, which has slashes on every system.
func clean(name string) string { return path.Clean(filepath.ToSlash(name)) }

// split returns the parts of a cleaned path; the root has none.
func split(name string) []string {
	var parts []string
	for name = clean(name); name != "." && name != "/"; name = path.Dir(name) {
		parts = append(parts, path.Base(name))
	}
	slices.Reverse(parts)
	return parts
}
