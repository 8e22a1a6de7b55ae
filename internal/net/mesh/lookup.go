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

// lookupIP resolves a host. Its error says IsNotFound only if the name servers have denied the name
// in every domain of the search list.
//
// Go's resolver continues when the server for one search domain fails, and then reports the result for the bare name,
// which is usually "not found". So a strict resolver must confirm that result. The strict resolver can't be used
// alone, because it gives up at a broken domain, or at a server that fails only for IPv6.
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

// nameServerConn rewrites the DNS response code REFUSED to SERVFAIL, the only code at which a strict resolver stops.
// Some DNS caches answer REFUSED while they can't reach their upstream servers.
type nameServerConn struct{ *net.UDPConn }

// Read implements [net.Conn].
func (c nameServerConn) Read(answer []byte) (int, error) {
	const codeAt, codeBits, serverFailure, refused = 3, 0x0f, 2, 5 // RFC 1035, 4.1.1
	n, err := c.UDPConn.Read(answer)
	if n > codeAt && answer[codeAt]&codeBits == refused {
		answer[codeAt] = answer[codeAt]&^codeBits | serverFailure
	}
	return n, err
}
