//go:build go1.27

package raft

import (
	"errors"
	"fmt"
	"io"
	"net"
	"time"

	"github.com/hashicorp/go-hclog"
)

// TCPStreamLayer is a [StreamLayer] on plain TCP.
type TCPStreamLayer struct {
	listener
	addr net.Addr
}

type listener = net.Listener

// Addr returns the advertised address.
func (s *TCPStreamLayer) Addr() net.Addr { return s.addr }

// Dial connects to a member.
func (*TCPStreamLayer) Dial(to ServerAddress, timeout time.Duration) (net.Conn, error) {
	return (&net.Dialer{Timeout: timeout}).Dial("tcp", string(to))
}

// NewTCPTransportWithConfig returns a [NetworkTransport] that listens on bindAddr. Other members
// reach it at advertise or, if that is nil, at the address on which it listens.
func NewTCPTransportWithConfig(
	bindAddr string, advertise net.Addr, config *NetworkTransportConfig,
) (*NetworkTransport, error) {
	l, err := net.Listen("tcp", bindAddr)
	if err != nil {
		return nil, err
	}
	if advertise == nil {
		advertise = l.Addr()
	}
	if a, _ := advertise.(*net.TCPAddr); a == nil || len(a.IP) == 0 || a.IP.IsUnspecified() {
		return nil, errors.Join(l.Close(),
			fmt.Errorf("raft: address %v is not advertisable: need a TCP address with a host", advertise))
	}
	config.Stream = &TCPStreamLayer{l, advertise}
	return NewNetworkTransportWithConfig(config), nil
}

// NewTCPTransportWithLogger is short for [NewTCPTransportWithConfig].
func NewTCPTransportWithLogger(
	bindAddr string, advertise net.Addr, maxPool int, timeout time.Duration, logger hclog.Logger,
) (*NetworkTransport, error) {
	return NewTCPTransportWithConfig(bindAddr, advertise,
		&NetworkTransportConfig{MaxPool: maxPool, Timeout: timeout, Logger: logger})
}

// NewTCPTransport is short for [NewTCPTransportWithConfig].
func NewTCPTransport(
	bindAddr string, advertise net.Addr, maxPool int, timeout time.Duration, logOutput io.Writer,
) (*NetworkTransport, error) {
	return NewTCPTransportWithLogger(bindAddr, advertise, maxPool, timeout, networkLogger(logOutput))
}
