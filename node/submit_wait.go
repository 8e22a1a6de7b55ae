package node

import (
	"context"
	"time"

	"github.com/jraft-go/jraft/raft"
)

// SubmitWait is [Node.Submit] with back pressure: where that would fail with [raft.ErrBusy], it
// waits for room, see [Options].MaxPendingBytes. Its callers get room in the order in which they
// came, and the commands of one goroutine keep their order. Apply and Submit don't queue with them.
//
// The context bounds only that wait. If it ends first, done gets its error with the outcome
// [raft.NotAppended]. Don't call SubmitWait from done or from the state machine: it would wait for
// itself.
func (n *Node) SubmitWait(
	ctx context.Context, cmd []byte, done func(Result, error), opts ...ApplyOption,
) {
	o, err := n.submitOptions(opts)
	o.waitForRoom = true
	if err == nil {
		err = ctx.Err()
	}
	if err == nil {
		err = n.receive(ctx, n.line.head)
	}
	if err != nil {
		n.submit(cmd, done, o, err)
		return
	}
	defer func() { n.line.head <- struct{}{} }()
	n.submit(cmd, done, o, n.awaitRoom(ctx, o.bytes(cmd)))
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
func (n *Node) awaitRoom(ctx context.Context, bytes int) error {
	size := int64(raft.FrameHead + bytes)
	err := n.admit(bytes)
	for err == raft.ErrBusy {
		// Look first: an attempt that fails releases what it took, and would wake this loop again.
		held := n.pendingBytes.Load()
		var again <-chan time.Time
		switch {
		case !n.fits(n.pendingCommands.Load()+1, held+size):
		case !n.host.pending.Fits(held, size):
			again = time.After(hostRoomPause)
		default:
			err = n.admit(bytes)
			continue
		}
		select {
		case <-n.line.freed:
		case <-again:
		case <-ctx.Done():
			return ctx.Err()
		case <-n.life.Done():
			return context.Cause(n.life)
		}
	}
	return err
}

// hostRoomPause is how often the head of a line looks for room that other groups have freed. If
// they told it, each of their commands would wake all lines.
const hostRoomPause = 10 * time.Millisecond

// receive waits for a channel, unless ctx or the member ends.
func (n *Node) receive(ctx context.Context, c <-chan struct{}) error {
	select {
	case <-c:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	case <-n.life.Done():
		return context.Cause(n.life)
	}
}
