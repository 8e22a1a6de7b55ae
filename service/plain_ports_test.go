package service

import (
	"flag"
	"io"
	"net"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/net/certs/certstest"
	"github.com/jraft-go/jraft/internal/test/launch"
	"github.com/jraft-go/jraft/transport"
)

func TestPlainPortsAreChecked(t *testing.T) {
	require.NoError(t, parse(t, "--tls=tls", "--plain-ports=6000, 7000").complete())
	require.NoError(t, parse(t, "--plain-ports=7000", "--plain-ports=").complete())
	require.ErrorContains(t, parse(t, "--plain-ports=7000").complete(), "needs --tls")
	for _, ports := range []string{"0", "65536", "localhost:7000"} {
		set := flag.NewFlagSet("", flag.ContinueOnError)
		set.SetOutput(io.Discard)
		Flags(set, Config{Name: "queue"})
		require.ErrorContains(t, set.Parse([]string{"--plain-ports", ports}), "need numbers of ports")
	}
}

func TestPlainPortsAreNotSilentlyIgnored(t *testing.T) {
	c := parse(t, "--tls=tls", "--plain-ports=7000")
	_, err := c.ListenRaft()
	require.ErrorIs(t, err, errOwnTransport)

	c.Node.Transport = transport.NewNetwork(1).Transport("localhost:7000")
	defer c.Node.Transport.Close()
	require.ErrorIs(t, c.complete(), errOwnTransport)
}

func TestPlainPortsChooseHowAMemberListensAndDials(t *testing.T) {
	authority := certstest.Authority(t, nil, 365*certstest.Day)
	plainAddr, tlsAddr := launch.Addr(t), launch.Addr(t)
	_, plainPort, _ := net.SplitHostPort(plainAddr)
	open := func(id, addr string, args ...string) transport.Transport {
		c := onLoopback(t, append(args, "--cluster=c", "--addr", addr, "--tls", t.TempDir())...)
		certify(t, c.TLS, authority, id)
		opened, err := c.openTransport(nil)
		require.NoError(t, err)
		t.Cleanup(func() { require.NoError(t, opened.Close()) })
		return opened
	}
	// No member is registered, so a process that answers says so.
	call := func(from transport.Transport, addr string) error {
		_, err := from.Call(t.Context(), addr, &transport.Request{Cluster: "c", Group: "g", From: "n1", To: "n2"})
		return err
	}
	open("n2", plainAddr, "--plain-ports", plainPort)
	open("n2", tlsAddr, "--plain-ports", plainPort)
	mixed, onlyTLS := open("n1", launch.Addr(t), "--plain-ports", plainPort), open("n1", launch.Addr(t))

	require.ErrorIs(t, call(mixed, plainAddr), transport.ErrNoMember)
	require.ErrorIs(t, call(mixed, tlsAddr), transport.ErrNoMember)
	require.ErrorIs(t, call(onlyTLS, tlsAddr), transport.ErrNoMember)
	require.ErrorIs(t, call(onlyTLS, plainAddr), transport.ErrUnreachable)
}

func TestMissingCertificateIsFoundBeforeTheMove(t *testing.T) {
	c := onLoopback(t, "--tls", t.TempDir())
	_, port, _ := net.SplitHostPort(c.Addr)
	require.NoError(t, c.plainPorts.set(port))

	_, err := c.openTransport(nil)

	require.ErrorContains(t, err, "tls.crt")
	freed, err := net.Listen("tcp", c.Addr)
	require.NoError(t, err)
	require.NoError(t, freed.Close())
}
