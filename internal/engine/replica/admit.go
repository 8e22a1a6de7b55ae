package replica

import (
	"fmt"

	"github.com/jraft-go/jraft/raft"
)

// maxPendingCommands is how many commands may be accepted and not completed. It is enough for
// 300,000 in a second that take 100 ms each. With more, an overloaded member would only answer
// later: what is pending when the overload ends delays everybody who comes then.
const maxPendingCommands = 1 << 15

// admit counts a command as pending, or returns why there is no room for it.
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

// fits reports whether that much may be pending.
func (r *Replica) fits(commands, bytes int64) bool {
	return commands <= maxPendingCommands && bytes <= r.opts.MaxPendingBytes
}

// notAdmitted returns the error for a command that was refused before it was queued. All that find
// no room share one, because an overloaded member refuses far more commands than it applies.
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

// busyError is the error of commands that find no room while that leader is known.
type busyError struct {
	leader *raft.Peer
	err    error
}

// release undoes admit for a command of that size; 0: it was not admitted.
func (r *Replica) release(size int64) {
	if size > 0 {
		r.host.pending.Release(size)
		r.uncount(size)
	}
}

func (r *Replica) uncount(size int64) {
	r.pendingCommands.Add(-1)
	r.pendingBytes.Add(-size)
	r.line.notify()
}
