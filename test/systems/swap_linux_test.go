package systems

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/launch"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/service"
	"github.com/jraft-go/jraft/test/internal/namespace"
	"github.com/jraft-go/jraft/transport/grpctransport"
	"github.com/jraft-go/jraft/transport/tcptransport"
)

// memberVariable makes the test binary a member. It has the member's kind, ID and directory.
const memberVariable = "JRAFT_SWAPPED_MEMBER"

// Two followers restart with each other's IP addresses, and DNS lags behind. Each member is a process in a network
// namespace of its own. They meet at a bridge in the test's namespace, which has no route out.
func TestLongFollowersSwapTheirAddresses(t *testing.T) {
	if settings := strings.SplitN(os.Getenv(memberVariable), " ", 3); len(settings) == 3 {
		runMember(t, settings[0], raft.PeerID(settings[1]), settings[2])
		return
	}
	namespace.Run(t, syscall.CLONE_NEWNS|syscall.CLONE_NEWNET, []string{"grpc", "tcp", "service"}, func(t *testing.T, kind string) {
		s := newSubnet(t, kind)
		for i := range byte(3) {
			m := &container{id: fmt.Sprint("n", i+1), dir: t.TempDir(), host: 11 + i}
			s.members = append(s.members, m)
			s.start(m)
		}
		s.updateNames()
		var leader *container
		var followers []*container
		eventually(t, "all members write, and one leads", func() bool {
			leader, followers = nil, nil
			for _, m := range s.members {
				switch role, _ := m.ask("POST", "/write"); role {
				case node.Leader.String():
					leader = m
				case node.Follower.String():
					followers = append(followers, m)
				}
			}
			return leader != nil && len(followers) == 2
		})

		a, b := followers[0], followers[1]
		s.kill(a)
		s.kill(b)
		a.host, b.host = b.host, a.host
		s.start(a)
		s.start(b)
		if kind == "tcp" {
			namesAreRightAt := time.Now().Add(5 * time.Second)
			eventually(t, "the report says whom the addresses have reached", func() bool {
				report, _ := leader.ask("GET", "/problems")
				return strings.Contains(report, fmt.Sprintf("the address has reached %s (at %s:7000", a.id, a.ip())) &&
					strings.Contains(report, fmt.Sprintf("the address has reached %s (at %s:7000", b.id, b.ip()))
			})
			time.Sleep(time.Until(namesAreRightAt))
		} else {
			// Members that advertise their names are found where they connect from, so the quorum need not wait for DNS.
			eventually(t, leader.id+" writes while DNS lags", func() bool { _, ok := leader.ask("POST", "/write"); return ok })
		}
		s.updateNames()

		began := time.Now()
		for _, m := range s.members {
			eventually(t, m.id+" writes", func() bool { _, ok := m.ask("POST", "/write"); return ok })
		}
		require.Less(t, time.Since(began), 10*time.Second, "until all members write again")
	})
}

// subnet is 10.9.0.0/24. The test is its host 1, and its name server.
type subnet struct {
	t       *testing.T
	kind    string
	members []*container
	// names maps each host name to the last byte of its IP address.
	names sync.Map
}

type container struct {
	id, dir string
	// host is the last byte of the IP address.
	host    byte
	process *launch.Process
}

func (m *container) ip() string { return namespace.IP(m.host) }

func newSubnet(t *testing.T, kind string) *subnet {
	s := &subnet{t: t, kind: kind}
	namespace.Prepare(t, t.TempDir(), "echo nameserver 10.9.0.1 >resolv.conf; mount --bind resolv.conf /etc/resolv.conf")
	namespace.MakeBridge(t)
	server, err := net.ListenPacket("udp", "10.9.0.1:53")
	require.NoError(t, err)
	t.Cleanup(func() { _ = server.Close() })
	go serveNames(server, func(name string, _ bool) (byte, [4]byte) {
		if host, ok := s.names.Load(name); ok {
			return found, [4]byte{10, 9, 0, host.(byte)}
		}
		return noSuchName, [4]byte{}
	})
	return s
}

func (s *subnet) updateNames() {
	for _, m := range s.members {
		s.names.Store(m.id+".raft.test.", m.host)
	}
}

// start starts a member, and connects it to the bridge.
func (s *subnet) start(m *container) {
	test, _, _ := strings.Cut(s.t.Name(), "/")
	cmd := launch.Self([]string{memberVariable + "=" + s.kind + " " + m.id + " " + m.dir, "GODEBUG=netdns=go"}, "-test.run=^"+test+"$")
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET}
	m.process = launch.Start(s.t, m.id, cmd)
	namespace.Connect(s.t, m.id, m.process.Pid(), m.host)
	_, err := io.WriteString(m.process.Stdin, "the network is up\n")
	require.NoError(s.t, err)
	eventually(s.t, m.id+" serves", func() bool { _, ok := m.ask("GET", "/problems"); return ok })
}

// kill removes the member's link first, so that its peers get no sign of its end.
func (s *subnet) kill(m *container) {
	namespace.Prepare(s.t, m.dir, "ip link delete "+m.id)
	m.process.Kill()
}

// ask returns the body of a member's response, and whether the request has succeeded.
func (m *container) ask(method, path string) (body string, ok bool) {
	client := http.Client{Timeout: 2 * time.Second, Transport: &http.Transport{DisableKeepAlives: true}}
	request, err := http.NewRequest(method, "http://"+m.ip()+":8080"+path, nil)
	if err != nil {
		return err.Error(), false
	}
	response, err := client.Do(request)
	if err != nil {
		return err.Error(), false
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	return string(text), err == nil && response.StatusCode == http.StatusOK
}

func memberRoutes(n *node.Node, mux *http.ServeMux) {
	mux.HandleFunc("GET /problems", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, n.Health().Problems) })
	mux.HandleFunc("POST /write", func(w http.ResponseWriter, r *http.Request) {
		if _, err := n.Apply(r.Context(), []byte("x")); err != nil {
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
			return
		}
		fmt.Fprint(w, n.Status().Role)
	})
}

// runMember runs until the process is killed. Over gRPC the members advertise their names, and over TCP no host.
func runMember(t *testing.T, kind string, id raft.PeerID, dir string) {
	_, err := bufio.NewReader(os.Stdin).ReadString('\n')
	require.NoError(t, err)
	addr := string(id) + ".raft.test:7000"
	o := node.Options{ID: id, Dir: dir, Bootstrap: node.BootstrapIfEmpty}
	for _, id := range []raft.PeerID{"n1", "n2", "n3"} {
		o.Peers = append(o.Peers, raft.Peer{ID: id, Addr: string(id) + ".raft.test:7000"})
	}
	switch kind {
	case "service":
		config := &service.Config{Name: "swap", Addr: addr, Listen: ":7000", HTTP: ":8080", PlainRaft: true, PlainHTTP: true,
			Password: "only for this test", Node: o}
		require.NoError(t, service.RunMachine(context.Background(), config, stateless{}, memberRoutes))
		return
	case "grpc":
		o.Transport, err = grpctransport.Listen(":7000", grpctransport.WithAdvertise(addr), grpctransport.WithPlaintext())
	default:
		o.Transport, err = tcptransport.Listen(":7000", tcptransport.WithPlaintext())
	}
	require.NoError(t, err)
	o.StateMachine = stateless{}
	mux := http.NewServeMux()
	memberRoutes(start(t, o), mux)
	require.NoError(t, http.ListenAndServe(":8080", mux))
}
