package mesh

import (
	"fmt"
	"net"
	"slices"
	"sync"
)

// source tracks the IP address from which a peer connects. A DNS cache may still return the old address of a peer
// that has restarted elsewhere, so the source address is dialed too. It is tried after the addresses from DNS, and
// only while the peer's incoming connection is open.
//
// Behind NAT, the source address may lead to another member, or even to this process. So the connection is rejected if
// the process that answers advertises a different address than the peer's in its handshake.
type source struct {
	mu      sync.Mutex
	conn    *Conn  // an incoming connection from the peer, or nil
	offered net.IP // the source address that appendTo added for the last dial, or nil
	wrong   net.IP // a source address that has led to another process
}

// note records an authenticated connection from the peer, and ignores nil. It prefers the connection of the control
// stream, which is long-lived.
func (s *source) note(c *Conn, lane string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if c != nil && (lane == laneControl || !s.conn.origin().Equal(c.origin())) {
		s.conn = c
	}
}

// appendTo appends the peer's source address to addrs, its addresses from DNS. It omits a source address that is
// unknown, is already in addrs, or has led to another process.
func (s *source) appendTo(addrs []net.IPAddr) []net.IPAddr {
	s.mu.Lock()
	defer s.mu.Unlock()
	ip := s.conn.origin()
	listed := func(a net.IPAddr) bool { return a.IP.Equal(ip) }
	if s.offered = nil; ip == nil || ip.Equal(s.wrong) || slices.ContainsFunc(addrs, listed) {
		return addrs
	}
	s.offered = ip
	return append(slices.Clip(addrs), net.IPAddr{IP: ip})
}

// check returns an error if a connection for addr may have reached another process through the source address. It
// accepts a peer of an earlier release, which does not advertise its address.
func (s *source) check(welcome Header, addr string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	own := single(welcome, keyAddr)
	if s.offered == nil || own == "" || own == addr {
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
