package mesh

// What the tests with real carriers need. They are of another package, because carriers import this
// one.

const (
	MaxPeers      = maxPeers
	UnprovenBytes = unprovenBytes
)

var ErrSilent, ErrNoConfig = errSilent, errNoConfig

func WithRelease(n int) Option { return func(o *Options) { o.release = n } }

func (t *Transport) Options() *Options          { return t.o }
func (t *Transport) IsIdle(addr string) bool    { return t.peer(addr).isIdle() }
func (t *Transport) HasQueued(addr string) bool { return !t.peer(addr).control.queue.empty() }
func (t *Transport) Disconnect(addr string)     { t.peer(addr).onSilence(t.peer(addr).control) }

// Connections is how many connections others have to the transport.
func (t *Transport) Connections() int {
	t.connections.mu.Lock()
	defer t.connections.mu.Unlock()
	return len(t.connections.open)
}

// DistrustsSource reports whether the address that a peer connects from has led to another process.
func (t *Transport) DistrustsSource(addr string) bool {
	s := &t.peer(addr).source
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.wrong != nil
}
