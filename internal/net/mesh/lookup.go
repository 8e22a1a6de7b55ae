package mesh

import (
	"context"
	"net"
)

// WithLookup makes the transport resolve host names with f first. It falls back to DNS only if f fails with an error
// other than "not found".
func WithLookup(f func(ctx context.Context, host string) ([]net.IPAddr, error)) Option {
	return func(o *Options) {
		next := o.lookup
		o.lookup = func(ctx context.Context, host string) ([]net.IPAddr, error) {
			if addrs, err := f(ctx, host); err == nil || isNotFound(err) {
				return addrs, err
			}
			return next(ctx, host)
		}
	}
}

// lookupIP resolves a host name. Go's default resolver may report "not found" when the server for one search domain has
// merely failed, so lookupIP confirms that result with StrictErrors.
//
// The first lookup is not strict, because one broken domain or failing IPv6 queries would then fail every lookup.
func lookupIP(ctx context.Context, host string) ([]net.IPAddr, error) {
	usual := net.DefaultResolver
	addrs, err := usual.LookupIPAddr(ctx, host)
	if !isNotFound(err) {
		return addrs, err
	}
	dial := new(net.Dialer).DialContext
	if usual != nil && usual.Dial != nil {
		dial = usual.Dial
	}
	strict := net.Resolver{PreferGo: true, StrictErrors: true,
		Dial: func(ctx context.Context, network, server string) (net.Conn, error) {
			conn, err := dial(ctx, network, server)
			if udp, ok := conn.(*net.UDPConn); ok && err == nil {
				return nameServerConn{udp}, nil
			}
			return conn, err
		}}
	return strict.LookupIPAddr(ctx, host)
}

// nameServerConn rewrites the DNS response code REFUSED to SERVFAIL. Some DNS caches answer REFUSED while their
// upstream servers are down, but a net.Resolver with StrictErrors aborts a lookup only on SERVFAIL.
type nameServerConn struct{ *net.UDPConn }

// Read implements [net.Conn].
func (c nameServerConn) Read(answer []byte) (int, error) {
	// The response code is in the low four bits of byte 3 of the DNS header; see RFC 1035, 4.1.1.
	const codeAt, codeBits, serverFailure, refused = 3, 0x0f, 2, 5
	n, err := c.UDPConn.Read(answer)
	if n > codeAt && answer[codeAt]&codeBits == refused {
		answer[codeAt] = answer[codeAt]&^codeBits | serverFailure
	}
	return n, err
}
