package replica

import (
	"fmt"

	"github.com/jraft-go/jraft/raft"
)

// maxPendingCommands limits the commands that are accepted but not completed. At a latency of 100 ms, 32,768 pending
// commands allow about 300,000 commands per second. A higher limit would only make an overloaded member answer later,
// because the commands that are pending when the overload ends delay all new callers.
const maxPendingCommands = 1 << 15

// admit counts a command as pending, or returns an error if the command exceeds a limit.
func (r *Replica) admit(bytes int) error {
	if bytes > r.opts.MaxCommandBytes {
		return fmt.Errorf("%w: the command has %d bytes, Options.MaxCommandBytes is %d",
			raft.ErrTooLarge, bytes, r.opts.MaxCommandBytes)
	}
	size := int64(raft.FrameHead + bytes)
	held := r.pendingBytes.Add(size)
	if !r.fits(r.pendingCommands.Add(1), held) || !r.host.pending.Take(held-size, size) {
		r.uncount(size)
		return raft.ErrBusy
	}
	return nil
}

// fits reports whether this many pending commands and bytes are within the member's limits.
func (r *Replica) fits(commands, bytes int64) bool {
	return commands <= maxPendingCommands && bytes <= r.opts.MaxPendingBytes
}

// notAdmitted returns the error for a command that was rejected before it was queued. The error for ErrBusy is cached,
// because an overloaded member rejects far more commands than it applies.
func (r *Replica) notAdmitted(cause error) error {
	if cause != raft.ErrBusy {
		return r.Wrap("apply", raft.NotAppended, cause)
	}
	leader := r.leader.peer.Load()
	busy := r.busy.Load()
	if busy == nil || busy.leader != leader {
		busy = &busyError{leader, r.Wrap("apply", raft.NotAppended, cause)}
		r.busy.Store(busy)
	}
	return busy.err
}

// busyError caches the wrapped ErrBusy that callers get. The error names the leader, so it must be rebuilt when the
// leader changes.
type busyError struct {
	leader *raft.Peer
	err    error
}

// release stops counting a command of the given size against the limits on pending commands. Pass 0 for a command that
// was never counted.
func (r *Replica) release(size int64) {
	if size > 0 {
		r.host.pending.Release(size)
		r.uncount(size)
	}
}

func (r *Replica) uncount(size int64) {
	r.pendingCommands.Add(-1)
	r.pendingBytes.Add(-size)
	r.submitQueue.notify()
}
