// Package room decides whether a process that keeps its states on disk has room for another replica, or for a restore.
//
// A planner and the receiving process apply the same rule, [Disk.Check]. The planner uses it to choose a process, and to
// explain why it waits. The process has the last word, because plans may be stale or concurrent; see [Ledger].
package room

import (
	"fmt"

	"github.com/jraft-go/jraft/internal/operate/health"
	"github.com/jraft-go/jraft/raft"
)

const (
	// logBytes stay free for the next segments of the shared log.
	logBytes = 256 << 20
	// replicaCopies counts the leader's snapshot, and the state that is loaded from it.
	replicaCopies = 2
	// restoreCopies counts the backup's entries in the log, the reassembled backup, and the state that is loaded from it.
	restoreCopies = 3
	// ampleStates is the multiple of all states that balancing leaves free. With less, it would cause the warning disk-low.
	ampleStates = 2.5
	// maxBytes is the largest size that counts. It keeps the sum of many sizes from overflowing.
	maxBytes = 1 << 46
)

// Need describes a state that is about to arrive.
type Need struct {
	// Bytes estimates the size of the state without compression. It is 0 if the size is unknown.
	Bytes int64 `json:"bytes,omitempty"`
	// IsRestore is true if the state comes from a backup, and false if it is a new replica.
	IsRestore bool `json:"restore,omitempty"`
}

// Disk describes the disk of a process that keeps its states there. A nil Disk stands for any other process, which
// always has room. The methods never change their receiver.
type Disk struct {
	// Free is the free space, less the space that arriving states will take. It may be negative.
	Free int64 `json:"free_bytes"`
	// States is the total size of the states, and Largest is the size of the largest. Both include arriving states.
	States  int64 `json:"state_bytes"`
	Largest int64 `json:"largest_bytes"`
}

// With returns the disk after a state has arrived.
func (d *Disk) With(n Need) *Disk {
	if d == nil {
		return nil
	}
	size, copies := min(max(n.Bytes, 0), maxBytes), int64(replicaCopies)
	if n.IsRestore {
		copies = restoreCopies
	}
	return &Disk{Free: d.Free - copies*size, States: d.States + size, Largest: max(d.Largest, size)}
}

// Lacks returns how many more free bytes the disk needs for n, or 0. Afterwards, the process must still be able to write
// a snapshot of any one state. Otherwise it could neither back that state up, nor send it to another process.
func (d *Disk) Lacks(n Need) int64 {
	if d == nil {
		return 0
	}
	after := d.With(n)
	return max(logBytes+after.Largest-after.Free, 0)
}

// IsAmple reports whether the disk would still be far from full after n has arrived. Moves that only improve the balance
// require that margin. Without it, a replica that has left a full disk would come back, and fill the disk again.
func (d *Disk) IsAmple(n Need) bool {
	if d == nil {
		return true
	}
	after := d.With(n)
	return after.Free >= logBytes+int64(ampleStates*float64(after.States))
}

// Check returns an error that matches [raft.ErrDiskFull] unless the disk has room for n.
func (d *Disk) Check(n Need) error {
	if missing := d.Lacks(n); missing > 0 {
		return shortage{n, missing}
	}
	return nil
}

type shortage struct {
	need    Need
	missing int64
}

// Error leaves it to the caller to name the process.
func (s shortage) Error() string {
	what := "a new replica"
	if s.need.IsRestore {
		what = "the restore of a backup"
	}
	if s.need.Bytes >= 1<<10 {
		what += " of " + health.Size(s.need.Bytes)
	}
	return fmt.Sprintf("its disk has no room for %s: enlarge it by at least %s", what, health.Size(max(s.missing, 1<<20)))
}

// Unwrap is for [errors.Is].
func (shortage) Unwrap() error { return raft.ErrDiskFull }

// Keeper is the part of a Host that accounts for the room on its disk.
type Keeper interface {
	// KeepStatesOnDisk declares that all replicas will keep their states on disk. A Host otherwise learns that from its
	// first such replica. The call fails if more than limit replicas would have to move to disk.
	KeepStatesOnDisk(limit int) error
	// Disk returns nil unless the Host keeps states on disk, and the system reports the free space.
	Disk() *Disk
	// IsFull reports whether the shared log has no room for commands, wherever the Host keeps its states. Once true, the
	// result stays true until the disk has room for a new replica. The log itself recovers as soon as a few replicas have
	// left, and would fill up again if they came back.
	IsFull() bool
	// StateBytes estimates the size of a running replica's state, whether that state is in memory or on disk.
	StateBytes(g raft.GroupID) int64
	// Reserve is [Ledger.Reserve].
	Reserve(g raft.GroupID, n Need) error
	// Release is [Ledger.Release].
	Release(g raft.GroupID, isRestore bool)
}
