//go:build go1.27

package raft

import (
	"bytes"
	"context"
	"sync"
	"sync/atomic"
)

const (
	// maxHeldBytes bounds the commands that wait for a restore. Further callers block, as they do when the node has too
	// many pending commands. The FSM may exceed the bound, because the restore could not end while the FSM is blocked.
	maxHeldBytes = 64 << 20
	// heldOverhead is roughly the memory that a waiting command needs besides its data.
	heldOverhead = 256
)

// heldCommands keeps commands back during [Raft.Restore], which would otherwise acknowledge them and then wipe them out.
// It queues the commands instead of blocking their callers, because the restore needs the FSM, and the FSM may be such a
// caller, or may be waiting for one.
type heldCommands struct {
	// isActive is true from the beginning of a restore until the queue has been drained. It changes only under mu.
	isActive atomic.Bool

	mu         sync.Mutex
	restores   int // the number of restores in progress
	isDraining bool
	queue      []heldCommand
	bytes      int
	// room is closed when a command leaves the queue. It is nil unless a caller is waiting for that.
	room chan struct{}
}

type heldCommand struct {
	command
	// stopTimer returns false if the command has already failed with ErrEnqueueTimeout.
	stopTimer func() bool
}

// hold makes commands wait until release is called, which may happen more than once. A goroutine then passes the
// commands to send, in their order.
func (h *heldCommands) hold(send func(command) *future) (release func()) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.restores++
	h.isActive.Store(true)
	return sync.OnceFunc(func() {
		h.mu.Lock()
		defer h.mu.Unlock()
		h.restores--
		if !h.isDraining {
			h.isDraining = true
			go h.drain(send)
		}
	})
}

// add takes over a command that must wait. It returns false if the caller should send the command now.
func (h *heldCommands) add(c command) bool {
	// The restore can't end before its reader returns, so the reader's own commands are applied to the old state.
	for h.isActive.Load() && !isCalledByRestore() {
		isHeld, room := h.tryAdd(c)
		if room == nil {
			return isHeld
		}
		select {
		case <-room:
		case <-c.ctx.Done():
			c.result.finish(ErrEnqueueTimeout)
			return true
		}
	}
	return false
}

// tryAdd is add without blocking. If the queue is full, it returns a channel to wait for before the next attempt.
func (h *heldCommands) tryAdd(c command) (isHeld bool, room <-chan struct{}) {
	h.mu.Lock()
	defer h.mu.Unlock()
	switch {
	// A barrier writes nothing, so it waits only to stay behind earlier commands.
	case !h.isActive.Load(), c.isBarrier && len(h.queue) == 0 && !h.isDraining:
		return false, nil
	case h.bytes >= maxHeldBytes && !isCalledByFSM():
		if h.room == nil {
			h.room = make(chan struct{})
		}
		return false, h.room
	}
	c.data = bytes.Clone(c.data) // the caller may reuse its buffer
	stopTimer := context.AfterFunc(c.ctx, func() { c.result.finish(ErrEnqueueTimeout) })
	h.queue = append(h.queue, heldCommand{c, stopTimer})
	h.bytes += len(c.data) + heldOverhead
	return true, nil
}

func (h *heldCommands) drain(send func(command) *future) {
	for c, ok := h.next(); ok; c, ok = h.next() {
		if c.stopTimer() {
			send(c.command)
		}
	}
}

// next removes the first command from the queue. It ends the draining, and returns false, if the queue is empty or a
// restore is in progress.
func (h *heldCommands) next() (heldCommand, bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.restores > 0 || len(h.queue) == 0 {
		h.isDraining = false
		h.isActive.Store(h.restores > 0)
		return heldCommand{}, false
	}
	c := h.queue[0]
	h.queue[0] = heldCommand{}
	h.queue = h.queue[1:]
	h.bytes -= len(c.data) + heldOverhead
	if h.room != nil {
		close(h.room)
		h.room = nil
	}
	return c, true
}
