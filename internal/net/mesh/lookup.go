package mesh

import (
	"context"
	"net"
)

// WithLookup has f asked for the addresses of a host before the name servers. They are asked only
// if f fails, and does not say that the name is not found.
func WithLookup(f func(ctx context.Context, host string) ([]net.IPAddr, error)) Option {
	return func(o *Options) {
		next := o.lookup
		o.lookup = func(ctx context.Context, host string) ([]net.IPAddr, error) {
			if addrs, err := f(ctx, host); err == nil || isGone(err) {
				return addrs, err
			}
			return next(ctx, host)
		}
	}
}

// lookupIP resolves a host. Its error says IsNotFound only if the name servers have denied the name
// in every domain of the search list.
//
// Go's resolver goes on when the server of one domain fails, and then reports what was said of the
// bare name, which is usually that it does not exist. So a strict resolver has to confirm that. It
// can't be the only one: it gives up at a broken domain, or at a server that fails only for IPv6.
func lookupIP(ctx context.Context, host string) ([]net.IPAddr, error) {
	usual := net.DefaultResolver
	addrs, err := usual.LookupIPAddr(ctx, host)
	if !isGone(err) {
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

// nameServerConn turns REFUSED into SERVFAIL, the only code at which a strict resolver stops. Some
// caches refuse a question while they can't reach their own servers.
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
