package checkers

import (
	"encoding/binary"

	"github.com/jraft-go/jraft/raft"
)

// CommandHead is the minimum size of a command, which holds a unique serial number and a key.
const CommandHead = 9

// ForgedSerial is the serial number in the commands that a simulated attacker forges. No client's command has that
// number.
const ForgedSerial = 1 << 60

// Command encodes a command that sets key to the given serial number. The result is padded to size bytes.
func Command(serial uint64, key, size int) []byte {
	b := make([]byte, max(size, CommandHead))
	binary.LittleEndian.PutUint64(b, serial)
	b[8] = byte(key)
	for i := CommandHead; i < len(b); i++ {
		b[i] = byte(serial) + byte(i)
	}
	return b
}

// Serial returns the unique number that identifies an entry's client command, or 0 if the entry has no command.
func Serial(e *raft.Entry) uint64 {
	if e.Kind != raft.EntryCommand || len(e.Data) < CommandHead {
		return 0
	}
	return binary.LittleEndian.Uint64(e.Data)
}

// Key returns the key that a command writes.
func Key(e *raft.Entry) int { return int(e.Data[8]) }

// Mix spreads a number over 64 bits. It is the finalizer of SplitMix64.
func Mix(x uint64) uint64 {
	x ^= x >> 30
	x *= 0xbf58476d1ce4e5b9
	x ^= x >> 27
	x *= 0x94d049bb133111eb
	return x ^ x>>31
}
