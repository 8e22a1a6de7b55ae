package replica

import (
	"cmp"
	"context"
	"time"

	"github.com/jraft-go/jraft/raft"
)

// SubmitWait is [Replica.Submit] for node.Node.SubmitWait.
func (r *Replica) SubmitWait(
	ctx context.Context, cmd []byte, done Callback, o CommandOptions, err error,
) {
	o.waitForRoom = true
	if err = cmp.Or(err, r.CheckMember(), ctx.Err()); err == nil {
		err = r.receive(ctx, r.line.head)
	}
	if err != nil {
		r.submit(cmd, done, o, err)
		return
	}
	defer func() { r.line.head <- struct{}{} }()
	r.submit(cmd, done, o, r.awaitRoom(ctx, o.bytes(cmd)))
}

// line is the callers of SubmitWait. Only the first one looks for room, so that small commands
// don't starve a large one.
type line struct {
	head  chan struct{} // has one token, which a channel hands to its receivers in order
	freed chan struct{} // capacity 1: there may be more room
}

func newLine() line {
	l := line{head: make(chan struct{}, 1), freed: make(chan struct{}, 1)}
	l.head <- struct{}{}
	return l
}

// notify takes no lock while nobody waits, because the channel stays full.
func (l *line) notify() {
	select {
	case l.freed <- struct{}{}:
	default:
	}
}

// awaitRoom is admit for the head of the line.
func (r *Replica) awaitRoom(ctx context.Context, bytes int) error {
	size := int64(raft.FrameHead + bytes)
	err := r.admit(bytes)
	for err == raft.ErrBusy {
		// Look first: an attempt that fails releases what it took, and would wake this loop again.
		held := r.pendingBytes.Load()
		var again <-chan time.Time
		switch {
		case !r.fits(r.pendingCommands.Load()+1, held+size):
		case !r.host.pending.Fits(held, size):
			again = time.After(hostRoomPause)
		default:
			err = r.admit(bytes)
			continue
		}
		select {
		case <-r.line.freed:
		case <-again:
		case <-ctx.Done():
			return ctx.Err()
		case <-r.life.Done():
			return context.Cause(r.life)
		}
	}
	return err
}

// hostRoomPause is how often the head of a line looks for room that other groups have freed. If
// they told it, each of their commands would wake all lines.
const hostRoomPause = 10 * time.Millisecond

// receive waits for a channel, unless ctx or the member ends.
func (r *Replica) receive(ctx context.Context, c <-chan struct{}) error {
	select {
	case <-c:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	case <-r.life.Done():
		return context.Cause(r.life)
	}
}
