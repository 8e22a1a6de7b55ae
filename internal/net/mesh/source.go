package mesh

import (
	"fmt"
	"net"
	"slices"
	"sync"
)

// source is where a peer connects from. A DNS cache keeps the old address of a peer that has
// restarted elsewhere, so that one is tried, too: after those of its name, and only while its
// connection is open.
//
// Behind NAT, that address may lead to another member, even to this one. So whoever answers must
// give the peer's address as its own.
type source struct {
	mu      sync.Mutex
	conn    *Conn  // from the peer; nil: there was none
	offered net.IP // to the last attempt to connect; nil: none was
	wrong   net.IP // has led to another process
}

// note takes an authenticated connection, or nil. It prefers the control stream's, which lasts.
func (s *source) note(c *Conn, lane string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if c != nil && (lane == laneControl || !s.conn.origin().Equal(c.origin())) {
		s.conn = c
	}
}

// after returns the addresses to try, given those of the peer's name.
func (s *source) after(addrs []net.IPAddr) []net.IPAddr {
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

// check returns an error if a connection to addr may have reached another process through the
// source. Earlier releases don't give their address.
func (s *source) check(welcome Header, addr string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	own := single(welcome, keyAddr)
	if s.offered == nil || own == "" || own == addr {
		return nil
	}
	s.wrong = s.offered
	return fmt.Errorf("the process that answers is that of %.*q", maxAddrBytes, own)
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
