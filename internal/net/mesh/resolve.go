package mesh

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"
)

const (
	// lookupTime limits one DNS lookup. With the defaults of resolv.conf, a lookup can take 30 seconds: two attempts of
	// five seconds at each of three servers.
	lookupTime = 35 * time.Second
	// freshTime is how long to wait for a DNS lookup before falling back on cached addresses. It is long enough for a
	// healthy name server nearby, so the first dial normally uses a peer's current address.
	freshTime = 25 * time.Millisecond
	// headStart is how long one address is dialed before the next address is dialed in parallel (RFC 8305 §5).
	headStart = 250 * time.Millisecond
)

// resolver caches the IP addresses of one peer's host. A lookup continues after its connection attempt has timed out,
// so that the next attempt can use the result. That matters while one name server is down, when every lookup takes
// longer than the connect timeout.
type resolver struct {
	mu    sync.Mutex
	addrs []net.IPAddr  // the result of the last lookup that got an answer
	err   error         // the error of the last lookup
	began time.Time     // when the lookup in progress began
	done  chan struct{} // closed when the lookup in progress ends; nil if there is none
}

func (p *peer) dialTCP(ctx context.Context, forStream bool) (net.Conn, error) {
	// Ignore the error. A malformed address gives an empty host, and the dialer below then reports it.
	host, port, _ := net.SplitHostPort(p.addr)
	if _, err := netip.ParseAddr(host); err == nil || host == "" {
		return new(net.Dialer).DialContext(ctx, "tcp", p.addr)
	}
	resolved, err := p.resolver.resolve(ctx, p.t, host)
	addrs := p.source.appendTo(resolved)
	if len(addrs) == 0 {
		return nil, err
	}
	ordered, last := p.avoided.order(addrs), addrs[len(addrs)-1]
	keepsSourceLast := len(addrs) > len(resolved) && !p.source.mayPrecedeDNS(last.IP, forStream)
	if keepsSourceLast {
		isSource := func(a net.IPAddr) bool { return a.IP.Equal(last.IP) }
		ordered = append(slices.DeleteFunc(slices.Clone(ordered), isSource), last)
	}
	conn, err := dialFirst(ctx, ordered, port, min(headStart, p.t.o.Times.Connect/time.Duration(2*len(addrs))))
	if err != nil {
		return nil, err
	}
	// An address that was kept last has not had its turn, so the winner proves nothing about it.
	if winner, ok := conn.RemoteAddr().(*net.TCPAddr); ok && !keepsSourceLast {
		p.avoided.noteWinner(winner.IP, addrs)
	}
	return conn, nil
}

// resolve starts a lookup unless one is in progress, and waits for it for a limited time. It returns the newest
// addresses known by then.
func (r *resolver) resolve(ctx context.Context, t *Transport, host string) ([]net.IPAddr, error) {
	r.mu.Lock()
	if r.done == nil {
		r.began, r.done = time.Now(), make(chan struct{})
		t.Spawn(func() { r.lookup(t, host) })
	}
	// Wait for less than the connect timeout, so that a slow lookup is reported as a DNS error.
	done, wait := r.done, t.o.Times.Connect*3/4
	if len(r.addrs) > 0 {
		wait = freshTime - time.Since(r.began)
	}
	r.mu.Unlock()
	select {
	case <-done:
	case <-time.After(wait):
	case <-ctx.Done():
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.addrs) == 0 {
		return nil, cmp.Or(r.err, fmt.Errorf("lookup %s: no answer yet; check the name servers", host))
	}
	return r.addrs, nil
}

func (r *resolver) lookup(t *Transport, host string) {
	ctx, cancel := context.WithTimeout(t.ctx, lookupTime)
	defer cancel()
	addrs, err := t.o.lookup(ctx, host)
	r.mu.Lock()
	defer r.mu.Unlock()
	// A "not found" answer clears the cached addresses, because they may belong to another host by now.
	if err == nil || isNotFound(err) {
		r.addrs = addrs
	}
	close(r.done)
	r.err, r.done = err, nil
}

// isNotFound reports whether the error of a look-up says that the name does not exist.
func isNotFound(err error) bool {
	dns, ok := errors.AsType[*net.DNSError](err)
	return ok && dns.IsNotFound
}

// dialFirst returns a connection to the address that accepts first. It dials each address as soon as the previous one
// has failed, or has been pending for headStart.
func dialFirst(ctx context.Context, addrs []net.IPAddr, port string, headStart time.Duration) (
	net.Conn, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	conns, errs := make([]net.Conn, len(addrs)), make([]error, len(addrs))
	var wg sync.WaitGroup
	for i := 0; i < len(addrs) && ctx.Err() == nil; i++ {
		done := make(chan struct{})
		wg.Go(func() {
			defer close(done)
			addr := net.JoinHostPort(addrs[i].String(), port)
			conns[i], errs[i] = new(net.Dialer).DialContext(ctx, "tcp", addr)
			if errs[i] == nil {
				cancel()
			}
		})
		select {
		case <-done:
		case <-time.After(headStart):
		}
	}
	wg.Wait()
	first := cmp.Or(conns...)
	if first == nil {
		return nil, cmp.Or(errs[0], ctx.Err())
	}
	for _, c := range conns {
		if c != nil && c != first {
			_ = c.Close()
		}
	}
	return first, nil
}
