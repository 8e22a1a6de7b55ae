package service

import (
	"errors"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/jraft-go/jraft/transport"
	"github.com/jraft-go/jraft/transport/tcptransport"
)

var errOwnTransport = errors.New("service: this program opens its transport itself, so --plain-ports " +
	"would have no effect: let it pass two transports to transport.Either")

// plainPorts lists the ports at which members have no TLS, while their group turns TLS on.
type plainPorts []uint64

// set parses --plain-ports. An empty list overrides the environment.
func (p *plainPorts) set(list string) error {
	*p = nil
	for text := range strings.FieldsSeq(strings.ReplaceAll(list, ",", " ")) {
		port, err := strconv.ParseUint(text, 10, 16)
		if err != nil || port == 0 {
			return errors.New("need numbers of ports, such as 7000")
		}
		*p = append(*p, port)
	}
	return nil
}

// hasPortOf reports whether the member at an address is reached without TLS.
func (p plainPorts) hasPortOf(addr string) bool {
	_, text, _ := net.SplitHostPort(addr)
	port, err := strconv.ParseUint(text, 10, 16)
	return err == nil && slices.Contains(p, port)
}

func (c *Config) checkPlainPorts() error {
	switch {
	case len(c.plainPorts) == 0:
		return nil
	case c.Node.Transport != nil:
		return errOwnTransport
	case c.TLS == "":
		return errors.New("service: --plain-ports is for a group that turns TLS on, and needs --tls; for a group without TLS, use --plain-raft")
	}
	return nil
}

// listenWithPlainPorts returns a transport that dials both with and without TLS. It listens only at the member's address,
// because the autopilot and a cluster store a new address only if the old one no longer answers.
func (c *Config) listenWithPlainPorts(opts []tcptransport.Option) (transport.Transport, error) {
	ports, own := c.plainPorts, *c
	own.plainPorts = nil
	other := own
	other.TLS, other.PlainRaft = "", true
	isPlain := ports.hasPortOf(c.addr())
	if isPlain {
		own, other = other, own
	}
	listening, err := own.ListenRaft(opts...)
	if err != nil {
		return nil, err
	}
	dialing, err := other.ListenRaft(append(opts, tcptransport.WithListener(newIdleListener()))...)
	if err != nil {
		return nil, errors.Join(err, listening.Close())
	}
	return transport.Either(listening, dialing, func(addr string) bool { return ports.hasPortOf(addr) == isPlain }), nil
}

// idleListener is a [net.Listener] without a port.
type idleListener struct {
	closed chan struct{}
	once   sync.Once
}

func newIdleListener() *idleListener { return &idleListener{closed: make(chan struct{})} }

func (l *idleListener) Accept() (net.Conn, error) {
	<-l.closed
	return nil, net.ErrClosed
}

func (l *idleListener) Close() error {
	l.once.Do(func() { close(l.closed) })
	return nil
}

func (l *idleListener) Addr() net.Addr { return &net.TCPAddr{} }
