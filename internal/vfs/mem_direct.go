package vfs

import (
	"errors"
	"fmt"
	"io/fs"
)

// UseDirectWrites enables [Mem.OpenDirect], with blocks of this size. A direct write is simulated as a write followed
// by a sync. If the power fails in between, any of its sectors may survive.
func (m *Mem) UseDirectWrites(block int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.block = block
}

// OpenDirect implements [DirectFS].
func (m *Mem) OpenDirect(name string) (DirectFile, error) { return m.openDirect(m, name) }

// OpenDirect implements [DirectFS].
func (w *Watch) OpenDirect(name string) (DirectFile, error) { return w.openDirect(w, name) }

func (m *Mem) openDirect(through FS, name string) (DirectFile, error) {
	m.mu.Lock()
	block := m.block
	m.mu.Unlock()
	if block == 0 {
		return nil, errors.ErrUnsupported
	}
	f, err := through.Open(name)
	if err != nil {
		return nil, err
	}
	return memDirect{f, block}, nil
}

type memDirect struct {
	File
	block int64
}

func (d memDirect) BlockBytes() int64 { return d.block }

func (d memDirect) WriteBlocks(offset, size int64, data []byte) error {
	if offset%d.block != 0 || size%d.block != 0 || int64(len(data)) > size {
		return fmt.Errorf("direct write of %d bytes at %d: %w", size, offset, fs.ErrInvalid)
	}
	b := make([]byte, size)
	copy(b, data)
	if _, err := d.WriteAt(b, offset); err != nil {
		return err
	}
	return d.SyncData()
}
