// Package dialing opens TCP connections with a timeout that excludes the lookup of the host's name. While the first
// name server is down, each lookup takes five seconds, which is longer than a client should wait for a dead machine.
package dialing

import (
	"cmp"
	"context"
	"net"
	"time"
)

const (
	// lookupTime allows for several search domains, each of which waits for a dead name server.
	lookupTime = time.Minute
	// headStart is how long an address is tried alone, before the host's next address is tried as well.
	headStart = 300 * time.Millisecond
)

// Dialer opens connections.
type Dialer struct {
	// Timeout limits the wait for each address of a host.
	Timeout time.Duration

	// resolver is nil, which means net.DefaultResolver, except in tests.
	resolver *net.Resolver
}

// DialContext is like [net.Dialer.DialContext].
func (d Dialer) DialContext(ctx context.Context, network, addr string) (net.Conn, error) {
	addrs, err := d.resolve(ctx, addr)
	if err != nil {
		return nil, &net.OpError{Op: "dial", Net: network, Err: err}
	}
	return firstToConnect(ctx, addrs, func(ctx context.Context, addr string) (net.Conn, error) {
		return (&net.Dialer{Timeout: d.Timeout}).DialContext(ctx, network, addr)
	})
}

func (d Dialer) resolve(ctx context.Context, addr string) (addrs []string, err error) {
	host, port, err := net.SplitHostPort(addr)
	if err != nil || host == "" {
		return []string{addr}, err
	}
	ctx, cancel := context.WithTimeout(ctx, lookupTime)
	defer cancel()
	ips, err := cmp.Or(d.resolver, net.DefaultResolver).LookupIPAddr(ctx, host)
	if err == nil && len(ips) == 0 {
		err = &net.DNSError{Err: "no such host", Name: host, IsNotFound: true}
	}
	for _, ip := range ips {
		addrs = append(addrs, net.JoinHostPort(ip.String(), port))
	}
	return addrs, err
}

// firstToConnect dials the addresses in their order, and returns the first connection, or else the first error.
func firstToConnect(
	ctx context.Context, addrs []string, dial func(context.Context, string) (net.Conn, error),
) (_ net.Conn, firstErr error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	conns, errs := make(chan net.Conn), make(chan error, len(addrs))
	try := func(addr string) {
		conn, err := dial(ctx, addr)
		if err != nil {
			errs <- err
			return
		}
		select {
		case conns <- conn:
		case <-ctx.Done():
			_ = conn.Close()
			errs <- ctx.Err()
		}
	}
	for begun, failed := 0, 0; failed < len(addrs); {
		var next <-chan time.Time
		if begun < len(addrs) {
			go try(addrs[begun])
			begun, next = begun+1, time.After(headStart)
		}
		select {
		case conn := <-conns:
			return conn, nil
		case err := <-errs:
			failed, firstErr = failed+1, cmp.Or(firstErr, err)
		case <-next:
		}
	}
	return nil, firstErr
}
