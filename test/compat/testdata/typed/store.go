package main

import (
	"crypto/sha256"

	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/typed"
)

// Store has counters. Each increment sets a timer, and each increment and each expired timer is an event.
type Store struct {
	Counters typed.Map[string, Counter]
	// Timers has the timers that have not expired, by the number of the increment that set them.
	Timers  typed.Map[uint64, Timer]
	Changes typed.Log[Change]

	Increments, Expired, Events uint64
	// Index is the index of the entry that caused the newest event.
	Index raft.Index
	// Digest covers all events, with their indexes and times.
	Digest [sha256.Size]byte
}
