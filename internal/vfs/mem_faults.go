package vfs

import (
	"io/fs"
	"slices"
)

// Op is a kind of operation. [Mem] counts operations and injects faults by kind.
type Op uint8

// These are the kinds of file system operation. The order matters: the kinds up to and including OpSyncDir count as
// modifications.
const (
	// OpCreate is a call of Create, Link or MkdirAll.
	OpCreate Op = iota
	OpRename
	OpRemove
	// OpWrite is a call of WriteAt.
	OpWrite
	// OpTruncate is a call of Truncate or Allocate.
	OpTruncate
	OpSync
	OpSyncData
	OpSyncDir
	// OpOpen is a call of Open or Lock.
	OpOpen
	// OpRead is a call of ReadAt or Size.
	OpRead
	OpList
	opKinds
)

// String returns the name of the operation, such as "rename".
func (o Op) String() string {
	return [...]string{"create", "rename", "remove", "write", "truncate", "sync", "sync data",
		"sync directory", "open", "read", "list", "unknown"}[min(o, opKinds)]
}

// Keep says which of the data that was not synced survives a loss of power.
type Keep uint8

// These constants select how much unsynced data survives a simulated power loss.
const (
	KeepNone Keep = iota // no unsynced data survives
	KeepSome             // random sectors of each file survive, and a prefix of the changes to each directory
	KeepAll              // all unsynced data survives
)

type fault struct {
	op  Op
	at  uint64 // the fault occurs when Mem.counts[op] reaches this value
	err error
}

// begin is called at the start of every operation. It increments the counter for op, and returns an error if an
// injected fault or crash is due. The caller holds m.mu.
func (m *Mem) begin(op Op, name string) error {
	m.counts[op]++
	if m.stop > 0 && (m.changes() >= m.stop) {
		return pathError(op.String(), name, ErrCrashed)
	}
	for i, f := range m.faults {
		if f.op == op && f.at == m.counts[op] {
			m.faults = slices.Delete(m.faults, i, i+1)
			return pathError(op.String(), name, f.err)
		}
	}
	return nil
}

func (m *Mem) changes() (n uint64) {
	for _, c := range m.counts[:OpSyncDir+1] {
		n += c
	}
	return n
}

// Changes returns how many modifying operations, such as writes, renames and syncs, have been attempted.
func (m *Mem) Changes() uint64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.changes()
}

// Count returns how many operations of a kind have begun.
func (m *Mem) Count(op Op) uint64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.counts[op]
}

// Crash simulates a power loss followed by a reboot. keep selects which unsynced data survives. Open files and locks
// become invalid, and faults and [Mem.StopAfter] are cleared.
func (m *Mem) Crash(keep Keep) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.root.crash(keep, m.rng)
	m.kill()
}

// Kill simulates a crash of the process while the machine keeps running. It is like [Mem.Crash], but loses no data.
// Unsynced data stays unsynced, and can still be lost in a later Crash.
func (m *Mem) Kill() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.kill()
}

func (m *Mem) kill() {
	m.generation++
	m.locks, m.open = map[string]string{}, map[any]*memNode{}
	m.stop, m.faults = 0, nil
}

// Fail makes the n-th next operation of kind op fail with err and have no effect. If n is 1, the very next such
// operation fails.
func (m *Mem) Fail(op Op, n int, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.faults = append(m.faults, fault{op, m.counts[op] + uint64(n), err})
}

// ClearFaults removes the faults of Fail that have not happened yet.
func (m *Mem) ClearFaults() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.faults = nil
}

// StopAfter allows n more operations that change something. After that, every operation fails with [ErrCrashed],
// until Crash or Kill is called.
func (m *Mem) StopAfter(n int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.stop = m.changes() + uint64(n) + 1
}

// FlipBit damages a file on disk: it inverts one bit (0..7) of the byte at offset, in the durable
// and in the current content.
func (m *Mem) FlipBit(name string, offset int64, bit uint) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	n, err := m.find(name)
	if err != nil {
		return err
	}
	if n.names != nil || offset < 0 || offset >= n.now.size {
		return pathError("flip", name, fs.ErrInvalid)
	}
	at := int(offset / SectorBytes)
	for _, e := range []*extent{&n.durable, &n.now} {
		s := new(sector)
		if old := e.sector(at); old != nil {
			*s = *old
		}
		s[offset%SectorBytes] ^= 1 << (bit & 7)
		e.apply(change{at: at, to: s})
	}
	return nil
}

// Clone returns an independent copy of the file system, including changes that are not synced. Open files, locks and
// faults are not copied. The copy shares the original's random source.
func (m *Mem) Clone() *Mem {
	m.mu.Lock()
	defer m.mu.Unlock()
	c := NewMem(m.rng)
	c.windows, c.block = m.windows, m.block
	seen := map[*memNode]*memNode{}
	c.root = m.root.clone(seen)
	return c
}

func (n *memNode) clone(seen map[*memNode]*memNode) *memNode {
	if n == nil {
		return nil
	}
	if c := seen[n]; c != nil {
		return c
	}
	c := &memNode{}
	seen[n] = c
	if n.names == nil {
		c.durable = extent{slices.Clone(n.durable.sectors), n.durable.size}
		c.now = extent{slices.Clone(n.now.sectors), n.now.size}
		c.pending = slices.Clone(n.pending)
		return c
	}
	c.names = &memNames{durable: map[string]*memNode{}, now: map[string]*memNode{}}
	for name, child := range n.names.durable {
		c.names.durable[name] = child.clone(seen)
	}
	for name, child := range n.names.now {
		c.names.now[name] = child.clone(seen)
	}
	for _, p := range n.names.pending {
		c.names.pending = append(c.names.pending, nameChange{p.from, p.to, p.node.clone(seen)})
	}
	return c
}
