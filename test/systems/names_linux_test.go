package systems

import (
	"context"
	"fmt"
	"net"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/test/internal/namespace"
	"github.com/jraft-go/jraft/transport/tcptransport"
)

// The codes of an answer, RFC 1035, 4.1.1.
const found, serverFailure, noSuchName, refused = 0, 2, 3, 5

// nameServer gives the process the resolv.conf of a pod, and sends all its questions to a server on
// loopback, for which answer decides. A name that is found is 127.0.0.1.
func nameServer(t *testing.T, answer func(name string, ipv4 bool) byte) {
	dir := t.TempDir()
	require.NoError(t, os.WriteFile(dir+"/resolv.conf", []byte("nameserver 127.0.0.1\n"+
		"search shop.svc.cluster.local svc.cluster.local cluster.local\noptions ndots:5\n"), 0o644))
	namespace.Prepare(t, dir, "mount --bind resolv.conf /etc/resolv.conf")
	server, err := net.ListenPacket("udp", "127.0.0.1:0")
	require.NoError(t, err)
	t.Cleanup(func() { _ = server.Close() })
	net.DefaultResolver = &net.Resolver{PreferGo: true,
		Dial: func(context.Context, string, string) (net.Conn, error) {
			return net.Dial("udp", server.LocalAddr().String())
		}}
	go serveNames(server, func(name string, ipv4 bool) (byte, [4]byte) { return answer(name, ipv4), [4]byte{127, 0, 0, 1} })
}

// serveNames answers DNS questions until the server is closed.
func serveNames(server net.PacketConn, answer func(name string, ipv4 bool) (code byte, ip [4]byte)) {
	for b := make([]byte, 1500); ; {
		_, from, err := server.ReadFrom(b)
		if err != nil {
			return
		}
		name, at := "", 12
		for ; b[at] != 0; at += 1 + int(b[at]) {
			name += string(b[at+1:][:b[at]]) + "."
		}
		ipv4, reply := b[at+2] == 1, b[:at+5]
		code, ip := answer(name, ipv4)
		copy(reply[2:], []byte{0x81, 0x80 | code, 0, 1, 0, 0, 0, 0, 0, 0})
		if code == found && ipv4 {
			reply[7] = 1
			reply = append(append(reply, 0xc0, 12, 0, 1, 0, 1, 0, 0, 0, 0, 0, 4), ip[:]...)
		}
		_, _ = server.WriteTo(reply, from)
	}
}

// breakable is a listener whose connections can be closed, as a firewall or a proxy does.
type breakable struct {
	net.Listener
	conns sync.Map
}

func (l *breakable) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err == nil {
		l.conns.Store(c, true)
	}
	return c, err
}

// pair starts two members with the names of examples/kv/kubernetes.yaml. It returns one of them,
// and a function that closes all their connections.
func pair(t *testing.T) (n *node.Node, disconnect func()) {
	var listeners [2]breakable
	var peers []raft.Peer
	for i := range listeners {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		require.NoError(t, err)
		id := fmt.Sprint("kv-", i)
		listeners[i].Listener, peers = l, append(peers, raft.Peer{ID: raft.PeerID(id),
			Addr: strings.Replace(l.Addr().String(), "127.0.0.1", id+".kv-members", 1)})
	}
	for i, p := range peers {
		tr, err := tcptransport.Listen(p.Addr, tcptransport.WithListener(&listeners[i]))
		require.NoError(t, err)
		t.Cleanup(func() { _ = tr.Close() })
		n = start(t, node.Options{ID: p.ID, Dir: t.TempDir(), Peers: peers, Transport: tr,
			StateMachine: stateless{}, Bootstrap: node.BootstrapIfEmpty})
	}
	return n, func() {
		for i := range listeners {
			for c := range listeners[i].conns.Range {
				_ = c.(net.Conn).Close()
			}
		}
	}
}

// The cluster's name server is down, and the cache on the node still passes other names on.
func TestLongLastGoodAddressOutlastsTheNameServer(t *testing.T) {
	codes := map[string]byte{"fails": serverFailure, "refuses": refused, "denies": noSuchName}
	isolated(t, []string{"fails", "refuses", "denies"}, func(t *testing.T, name string) {
		var down atomic.Bool
		nameServer(t, func(host string, ipv4 bool) byte {
			switch {
			case down.Load() && strings.HasSuffix(host, ".cluster.local."):
				return codes[name]
			case !strings.HasSuffix(host, ".kv-members.shop.svc.cluster.local."):
				return noSuchName
			case !ipv4 && name == "fails": // that alone must do no harm
				return serverFailure
			}
			return found
		})
		n, disconnect := pair(t)
		commit(t, n)
		down.Store(true)
		if name == "denies" {
			eventually(t, "a name that is gone has no address", func() bool {
				disconnect()
				return strings.Contains(fmt.Sprint(n.Health().Problems), "no such host")
			})
			down.Store(false)
		}
		for range 3 { // a look-up may end after the attempt to connect that has begun it
			disconnect()
			commit(t, n)
		}
	})
}
