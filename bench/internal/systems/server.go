package systems

import (
	"errors"
	"net"
	"strings"

	"github.com/jraft-go/jraft/bench/internal/control"
	"github.com/jraft-go/jraft/bench/internal/testbed"
)

// server has the code shared by the benchmarked standalone servers, such as etcd. Their clients run in a separate
// process.
type server struct {
	// addr lists the addresses to listen on. On the first start it is AnyPort, to pick free ports. A restarted server
	// is given its previous addresses.
	addr     string
	self     control.Peer
	dir      string
	reserved []net.Listener
}

var errServer = errors.New("a server has no clients in its process")

func (*server) apply([]byte) error { return errServer }
func (*server) read() error        { return errServer }

// listen picks the server's ports, and keeps them bound until [server.release] is called. It also writes tls.crt,
// tls.key and ca.crt into dir.
func (s *server) listen(id, dir string) (string, error) {
	if s.addr == AnyPort {
		var addrs []string
		for range control.ServerPorts {
			l, err := net.Listen("tcp", AnyPort)
			if err != nil {
				return "", err
			}
			s.reserved, addrs = append(s.reserved, l), append(addrs, l.Addr().String())
		}
		s.addr = strings.Join(addrs, " ")
	}
	s.self, s.dir = control.Peer{ID: id, Addr: s.addr}, dir
	return s.addr, testbed.WriteCertificates(id, dir)
}

func (s *server) release() {
	for _, l := range s.reserved {
		// The listener only reserved a port, so an error from Close does not matter.
		_ = l.Close()
	}
}
