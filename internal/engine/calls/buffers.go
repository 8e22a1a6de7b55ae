package calls

import "sync"

// This file recycles the buffers into which commands are copied. The Raft core copies a command once more, so a buffer that stayed
// with its pending command would double the memory that the limit on pending commands allows.

const (
	// maxKeptCommand is the capacity of the largest buffer that stays with a [Waiter].
	maxKeptCommand = 1 << 10
	// maxPooledCommand is the size of the largest command whose buffer is reused.
	maxPooledCommand = 16 << 10
)

var commandBuffers = sync.Pool{New: func() any { return new([]byte) }}

// setCommand gives w a copy of the command.
func (w *Waiter) setCommand(cmd []byte, options *CommandOptions) {
	// [Proposer.addCaller] may retain the copy of a typed command.
	if size := options.bytes(cmd); size <= maxKeptCommand || size > maxPooledCommand || w.proposer.opts.Typed != nil {
		w.command = options.appendData(w.command[:0], cmd)
		return
	}
	w.pooled = commandBuffers.Get().(*[]byte)
	*w.pooled = options.appendData((*w.pooled)[:0], cmd)
	w.command = *w.pooled
}

// dropLarge lets go of the buffer, unless it is small.
func (w *Waiter) dropLarge() {
	if cap(w.command) > maxKeptCommand {
		w.command, w.pooled = nil, nil
	}
}

// Buffers holds the pooled buffers of the commands that one iteration of an event loop proposes.
type Buffers struct{ list []*[]byte }

// Collect adds the buffers of commands that are about to be proposed.
func (b *Buffers) Collect(commands []*Waiter) {
	for _, w := range commands {
		if w.pooled != nil {
			b.list, w.pooled = append(b.list, w.pooled), nil
		}
	}
}

// Release returns the buffers to their pool. Call it when the commands have been proposed.
func (b *Buffers) Release() {
	for _, buffer := range b.list {
		commandBuffers.Put(buffer)
	}
	clear(b.list)
	b.list = b.list[:0]
}
