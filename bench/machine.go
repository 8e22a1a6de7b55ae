package main

import (
	"hash/crc32"
	"sync"
)

// machine is the state machine of every library. It does little, because the benchmark is about
// everything else, but enough to tell whether all members have applied the same commands in the
// same order.
type machine struct {
	mu  sync.Mutex
	now digest
}

// digest summarizes the commands that a state machine has applied, so that members can be compared.
type digest struct {
	Commands uint64 `json:"commands"`
	Bytes    uint64 `json:"bytes"`
	Sum      uint32 `json:"sum"` // CRC-32C of all commands, one after the other
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

func (d *digest) add(cmd []byte) {
	d.Commands++
	d.Bytes += uint64(len(cmd))
	d.Sum = crc32.Update(d.Sum, castagnoli, cmd)
}

// add applies a command.
func (m *machine) add(cmd []byte) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.now.add(cmd)
}

func (m *machine) digest() digest {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.now
}
