package admission

import "sync/atomic"

// MaxPendingCommands limits the commands that are accepted but not completed. At a latency of 100 ms, 32,768 pending
// commands allow about 300,000 commands per second. A higher limit would only make an overloaded member answer later,
// because the commands that are pending when the overload ends delay all new callers.
const MaxPendingCommands = 1 << 15

// Pending counts the commands that are accepted but not completed. Its methods may be called concurrently.
type Pending struct {
	commands, bytes atomic.Int64
}

// Add counts a command of the given size. It returns the size of the other pending commands, and whether all are within the
// limits. If they are not, refuse the command, and call [Pending.Remove].
func (p *Pending) Add(size, maxBytes int64) (others int64, ok bool) {
	bytes := p.bytes.Add(size)
	return bytes - size, p.commands.Add(1) <= MaxPendingCommands && bytes <= maxBytes
}

// Remove stops counting a command of the given size.
func (p *Pending) Remove(size int64) {
	p.commands.Add(-1)
	p.bytes.Add(-size)
}

// Fits reports whether [Pending.Add] would accept a command now.
func (p *Pending) Fits(size, maxBytes int64) bool {
	return p.Commands() < MaxPendingCommands && p.Bytes()+size <= maxBytes
}

// Commands returns the number of the pending commands.
func (p *Pending) Commands() int64 { return p.commands.Load() }

// Bytes returns the size of the pending commands.
func (p *Pending) Bytes() int64 { return p.bytes.Load() }
