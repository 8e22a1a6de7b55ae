package systems

import (
	"encoding/binary"
	"math/rand/v2"
	"time"

	"github.com/jraft-go/jraft/bench/internal/control"
	"github.com/jraft-go/jraft/bench/internal/testbed"
)

// recoverable is a library whose recovery can be measured. With [MemberOptions].Recovery, its member takes snapshots
// only on request, keeps the newest one, and keeps [TrailingEntries] entries that this snapshot covers.
//
// The member restarts from its directory if that has a log. A member that is not among the peers of its start waits
// until the leader adds it.
type recoverable interface {
	system
	// snapshot returns when a snapshot of everything applied is durable.
	snapshot() error
	// addVoter and removeVoter are called on the leader. They return when the change is committed.
	addVoter(p control.Peer) error
	removeVoter(id string) error

	// The embedded machine supplies these methods.
	grow(size int64)
	capture() machineState
}

// TrailingEntries is how many entries the log of each library keeps behind a snapshot in the -recovery benchmark.
const TrailingEntries = 1024

// recoveryTimeout bounds a snapshot or a change of the members.
const recoveryTimeout = 5 * time.Minute

// CanRecover reports whether the -recovery benchmark can measure the named system.
func CanRecover(name string) bool {
	s, _ := MemberOptions{System: name}.newLibrary()
	_, ok := s.(recoverable)
	return ok
}

// doRecovery handles the requests that only the -recovery benchmark sends.
func doRecovery(s recoverable, r control.Request) (a control.Answer, err error) {
	switch r.Op {
	case control.OpFill:
		a.Written, err = uint64(r.Count), fill(s, r)
	case control.OpGrow:
		s.grow(r.Bytes)
	case control.OpSum:
		a.Replica = s.capture().describePayload()
	case control.OpSnapshot:
		err = s.snapshot()
	case control.OpAddVoter:
		err = s.addVoter(r.Peers[0])
	case control.OpRemoveVoter:
		err = s.removeVoter(r.Peers[0].ID)
	default:
		err = unknown(r)
	}
	return a, err
}

// fill writes r.Count commands of random bytes.
func fill(s system, r control.Request) error {
	return testbed.ForEachConcurrently(r.Count, r.Cell.Clients, func(int) error {
		command := make([]byte, 0, r.Cell.Bytes+8)
		for len(command) < r.Cell.Bytes {
			command = binary.LittleEndian.AppendUint64(command, rand.Uint64())
		}
		return s.apply(command[:r.Cell.Bytes])
	})
}
