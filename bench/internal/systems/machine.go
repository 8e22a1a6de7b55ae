package systems

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"math/rand/v2"
	"slices"
	"sync"

	"github.com/jraft-go/jraft/bench/internal/control"
)

// machine is the state machine of every library. It does little, because the benchmark is about
// everything else, but enough to tell whether all members have applied the same commands in the
// same order.
type machine struct {
	mu  sync.Mutex
	now machineState
}

// machineState is the state of a machine at one moment. A copy is not affected by later commands.
type machineState struct {
	digest control.Digest
	// payload makes the state large. It is replaced, but never modified. Only -recovery sets it.
	payload []byte
}

// stateHeader precedes the payload in a snapshot.
type stateHeader struct {
	Digest       control.Digest
	PayloadBytes uint64
}

// maxPayloadBytes keeps a damaged header from causing an absurd allocation.
const maxPayloadBytes = 64 << 30

// add applies a command.
func (m *machine) add(cmd []byte) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.now.digest.Add(cmd)
}

func (m *machine) digest() control.Digest { return m.capture().digest }

func (m *machine) capture() machineState {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.now
}

// grow gives the state a payload of pseudo-random bytes, which are the same on every member. The payload bypasses the
// log, so a new member can get it only from a snapshot.
func (m *machine) grow(size int64) {
	payload := make([]byte, size)
	_, _ = rand.NewChaCha8([32]byte{}).Read(payload) // never fails
	m.mu.Lock()
	defer m.mu.Unlock()
	m.now.payload = payload
}

// describePayload returns the size and the checksum of the payload.
func (s machineState) describePayload() control.Replica {
	return control.Replica{Bytes: int64(len(s.payload)), Sum: crc32.ChecksumIEEE(s.payload)}
}

// save writes the state in pieces, as a state machine with a buffered encoder would.
func (s machineState) save(w io.Writer) error {
	if err := binary.Write(w, binary.BigEndian, stateHeader{s.digest, uint64(len(s.payload))}); err != nil {
		return err
	}
	for piece := range slices.Chunk(s.payload, CopyBytes) {
		if _, err := w.Write(piece); err != nil {
			return err
		}
	}
	return nil
}

// restore replaces the state with one that save has written.
func (m *machine) restore(r io.Reader) error {
	var header stateHeader
	if err := binary.Read(r, binary.BigEndian, &header); err != nil {
		return err
	}
	if header.PayloadBytes > maxPayloadBytes {
		return fmt.Errorf("the snapshot claims a payload of %d bytes", header.PayloadBytes)
	}
	payload := make([]byte, header.PayloadBytes)
	for piece := range slices.Chunk(payload, CopyBytes) {
		if _, err := io.ReadFull(r, piece); err != nil {
			return err
		}
	}
	// Read to the end, where a library may report a wrong checksum.
	surplus, err := io.Copy(io.Discard, r)
	if err != nil {
		return err
	}
	if surplus > 0 {
		return errors.New("the snapshot is longer than its header says")
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.now = machineState{header.Digest, payload}
	return nil
}
