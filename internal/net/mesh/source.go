package mesh

import (
	"fmt"
	"net"
	"slices"
	"sync"
	"time"
)

// source tracks the source IP address of a peer's incoming connection. While that connection is open, the address is
// dialed as a fallback after those from DNS. This finds a peer that has moved, even if DNS caches still return its old
// address.
//
// Behind NAT, dialing the source address may reach another member, or even this process. So the process that answers
// must advertise the expected address in its handshake.
type source struct {
	mu   sync.Mutex
	conn *Conn // an incoming connection from the peer, or nil
	// offered is the fallback IP address that the last dial added to those from DNS, or nil.
	offered net.IP
	// wrong is a fallback IP address that is no longer dialed, because a different process answered there.
	wrong net.IP
	// right is the last fallback IP address at which the peer has answered the handshake of a stream, or nil.
	right net.IP
	// wrongProcessAt is when a stream was last found to lead to another process than the peer.
	wrongProcessAt time.Time
}

// note remembers an authenticated incoming connection, whose source IP address can be used to dial the peer. It prefers
// the connection for control messages, which is long-lived. c may be nil.
func (s *source) note(c *Conn, lane string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if c != nil && (lane == laneControl || !s.conn.origin().Equal(c.origin())) {
		s.conn = c
	}
}

// appendTo appends the IP address from which the peer has connected, as a fallback for the DNS results in addrs. It
// skips an address that is known to reach the wrong process.
func (s *source) appendTo(addrs []net.IPAddr) []net.IPAddr {
	s.mu.Lock()
	defer s.mu.Unlock()
	ip := s.conn.origin()
	listed := func(a net.IPAddr) bool { return a.IP.Equal(ip) }
	s.offered = nil
	if ip == nil || ip.Equal(s.wrong) || slices.ContainsFunc(addrs, listed) {
		return addrs
	}
	s.offered = ip
	return append(slices.Clip(addrs), net.IPAddr{IP: ip})
}

func (s *source) noteWrongProcess() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.wrongProcessAt = time.Now()
}

// mayPrecedeDNS reports whether the fallback IP address may be dialed before the avoided addresses from DNS. Behind a sidecar
// the fallback leads to this process, and calls don't check the advertised address. So only a stream may try the fallback
// first, after another has reached the wrong process, and calls follow once the peer has answered there.
func (s *source) mayPrecedeDNS(fallback net.IP, forStream bool) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return fallback.Equal(s.right) || (forStream && time.Since(s.wrongProcessAt) < avoidTime)
}

// check verifies that a connection to the fallback IP address has reached the right process, which must advertise addr in
// its handshake. A process that advertises nothing is accepted. socket is the connection's remote address, or nil.
func (s *source) check(welcome Header, addr string, socket *net.TCPAddr) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	own := single(welcome, keyAddr)
	if socket == nil || !socket.IP.Equal(s.offered) {
		return nil
	}
	if own == "" || own == addr {
		s.right = s.offered
		return nil
	}
	s.wrong = s.offered
	return fmt.Errorf("the connection reached another process, which advertises the address %.*q", maxAddrBytes, own)
}

// origin returns the IP address from which an open connection comes, or nil.
func (c *Conn) origin() net.IP {
	if c == nil || c.table.lookup(c.remote) != c {
		return nil
	}
	if tcp, ok := c.remote.(*net.TCPAddr); ok {
		return tcp.IP
	}
	return nil
}
