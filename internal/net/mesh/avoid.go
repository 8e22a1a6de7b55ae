package mesh

import (
	"net"
	"slices"
	"sync"
	"time"
)

// avoidTime is how long an address stays last in the order of dialing after it has failed. The limit lets connections
// return to the addresses from DNS, and so to a proxy that was only briefly out of order.
const avoidTime = time.Minute

// avoided lists the IP addresses of one peer that have accepted a connection, but have not led to that peer. A proxy
// accepts connections for a process that is gone, and an outdated record may lead to another process. Such an address
// would win every dial if it came first, so it is dialed after the others.
type avoided struct {
	mu  sync.Mutex
	ips []net.IP
	// addedAt is when the last address was added to ips.
	addedAt time.Time
}

// avoid makes the next dials prefer the peer's other addresses to the given remote address, which may be nil.
func (p *peer) avoid(socket *net.TCPAddr) {
	if socket != nil && p.t.o.dialer == nil {
		p.avoided.add(socket.IP)
	}
}

// avoidWrongProcess is called when the stream has led to another process. Only that lets the next streams try the address
// from which the peer connects before those from DNS. A proxy that drops connections may mean to, so it is not bypassed.
func (s *outbound) avoidWrongProcess() {
	if socket := s.socket.Load(); socket != nil {
		s.l.peer.avoid(socket)
		s.l.peer.source.noteWrongProcess()
	}
}

func (a *avoided) add(ip net.IP) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if !slices.ContainsFunc(a.ips, ip.Equal) {
		a.ips, a.addedAt = append(a.ips, ip), time.Now()
	}
}

// order returns addrs with the avoided addresses last. Once all of addrs have failed, it forgets the failures.
func (a *avoided) order(addrs []net.IPAddr) []net.IPAddr {
	a.mu.Lock()
	defer a.mu.Unlock()
	var first, last []net.IPAddr
	var stillListed []net.IP
	for _, addr := range addrs {
		if slices.ContainsFunc(a.ips, addr.IP.Equal) {
			last, stillListed = append(last, addr), append(stillListed, addr.IP)
		} else {
			first = append(first, addr)
		}
	}
	if len(first) == 0 || time.Since(a.addedAt) >= avoidTime {
		a.ips = nil
		return addrs
	}
	a.ips = stillListed
	return append(first, last...)
}

// noteWinner records which of addrs has accepted first. If that address is avoided, the others have failed too, so the
// next dial uses the original order. Otherwise a silent address would delay every dial by its head start.
func (a *avoided) noteWinner(winner net.IP, addrs []net.IPAddr) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if slices.ContainsFunc(a.ips, winner.Equal) {
		a.ips = nil
		for _, addr := range addrs {
			a.ips = append(a.ips, addr.IP)
		}
	}
}
