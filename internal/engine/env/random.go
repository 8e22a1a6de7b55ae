package env

import (
	"crypto/rand"
	"encoding/binary"
)

// Random returns a cryptographically random number.
func Random() uint64 {
	var b [8]byte
	_, _ = rand.Read(b[:]) // never fails
	return binary.LittleEndian.Uint64(b[:])
}
