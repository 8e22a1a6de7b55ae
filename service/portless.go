package service

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"time"

	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
	"github.com/jraft-go/jraft/transport/tcptransport"
)

var errNoRaftPort = errors.New("this process has no seeds, so it has opened no port for other members: " +
	"restart it with --seeds, and list its own --addr there")

// openTransport returns the transport between members. A group of one without TLS gets no port, because it has nobody
// to talk to, and any local process could use the port to read and change the data.
func (c *Config) openTransport(opts []tcptransport.Option) (transport.Transport, error) {
	if len(c.plainPorts) > 0 {
		return c.listenWithPlainPorts(opts)
	}
	if !c.isAlone() || len(c.Node.Learners) > 0 || c.TLS != "" {
		return c.ListenRaft(opts...)
	}
	// The group stores this address. Spell it as ListenRaft would, so that the member does not seem to move when it gets seeds.
	addr := c.addr()
	if c.Listen == "" {
		resolved, err := net.ResolveTCPAddr("tcp", addr)
		if err != nil {
			return nil, fmt.Errorf("service: --addr: %w", err)
		}
		addr = resolved.String()
	}
	return &portless{Transport: transport.NewNetwork(1).Transport(addr), log: c.log()}, nil
}

// portless is a transport that reaches only its own process, and tells the operator why.
type portless struct {
	transport.Transport
	log    *slog.Logger
	logged sync.Once
}

// CheckAddr rejects the address of any other process, so that no member can be added.
func (p *portless) CheckAddr(addr string) error {
	if addr != p.Addr() {
		return errNoRaftPort
	}
	return nil
}

// PeerError implements [transport.Diagnoser].
func (p *portless) PeerError(addr string) error { return p.CheckAddr(addr) }

// CertificateExpires implements [transport.Diagnoser].
func (p *portless) CertificateExpires() time.Time { return time.Time{} }

// Send implements [transport.Transport].
func (p *portless) Send(addr string, msgs []raft.Message) {
	if p.reach(addr) == nil {
		p.Transport.Send(addr, msgs)
	}
}

// Call implements [transport.Transport].
func (p *portless) Call(ctx context.Context, addr string, r *transport.Request) ([]byte, error) {
	if err := p.reach(addr); err != nil {
		return nil, fmt.Errorf("service: call %s: %w: %w", addr, transport.ErrUnreachable, err)
	}
	return p.Transport.Call(ctx, addr, r)
}

// reach is like CheckAddr, but also logs the first failure. That happens if the stored group has other members.
func (p *portless) reach(addr string) error {
	err := p.CheckAddr(addr)
	if err != nil {
		p.logged.Do(func() { p.log.Error("service: can't reach another member", "addr", addr, "error", err) })
	}
	return err
}
