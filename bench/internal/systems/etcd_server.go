package systems

import (
	"errors"
	"io"
	"net/http"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"time"

	"github.com/jraft-go/jraft/bench/internal/control"
	"github.com/jraft-go/jraft/bench/internal/testbed"
)

// etcdServer runs the real etcd server as a child process, and reads its state from its metrics.
type etcdServer struct {
	server
	program string
	command *exec.Cmd // nil while etcd is not running
	metrics *http.Client
	url     string // the base URL of the metrics endpoint
}

const metricsWithin = 10 * time.Second

func (s *etcdServer) start(peers []control.Peer) error {
	config, err := testbed.ClientTLS()
	if err != nil {
		return err
	}
	s.metrics = &http.Client{Transport: &http.Transport{TLSClientConfig: config}, Timeout: metricsWithin}
	url := func(p control.Peer, port int) string { return "https://" + p.Port(port) }
	self := testbed.EtcdMember{
		ID: s.self.ID, Dir: s.dir, PeerAddr: s.self.Port(control.PortMembers), ClientAddr: s.self.Port(control.PortClients),
	}
	for _, p := range peers {
		self.Founders = append(self.Founders, p.ID+"="+url(p, control.PortMembers))
	}
	command := exec.Command(s.program, append(self.ServerFlags(), "--logger", "zap", "--log-level", "panic")...)
	// Newer etcd versions serve gRPC faster if HTTP has a separate port, so pass this flag if etcd supports it.
	const ownPort = "--listen-client-http-urls"
	help, _ := exec.Command(s.program, "--help").CombinedOutput() // the exit status differs by version
	s.url = url(s.self, control.PortClients)
	if strings.Contains(string(help), ownPort) {
		s.url = url(s.self, control.PortMetrics)
		command.Args = append(command.Args, ownPort, s.url)
	}
	command.Stderr = os.Stderr
	s.release()
	if err = command.Start(); err == nil {
		s.command = command
	}
	return err
}

// metric returns the value of one of etcd's metrics, or 0 if etcd does not answer.
func (s *etcdServer) metric(name string) float64 {
	r, err := s.metrics.Get(s.url + "/metrics")
	if err != nil {
		return 0
	}
	defer r.Body.Close()
	text, _ := io.ReadAll(r.Body)
	_, rest, _ := strings.Cut(string(text), "\n"+name+" ")
	number, _, _ := strings.Cut(rest, "\n")
	value, _ := strconv.ParseFloat(number, 64)
	return value
}

func (s *etcdServer) leads() bool { return s.metric("etcd_server_is_leader") == 1 }

func (s *etcdServer) syncs() uint64 {
	return uint64(s.metric("etcd_disk_wal_fsync_duration_seconds_count"))
}

// digest returns only the number of puts, because the metrics have no checksum.
func (s *etcdServer) digest() control.Digest {
	return control.Digest{Commands: uint64(s.metric("etcd_mvcc_put_total"))}
}

// usage returns the CPU time of the etcd process, which is reported instead of this process's.
func (s *etcdServer) usage() control.Usage {
	return control.Usage{CPUNanos: uint64(s.metric("process_cpu_seconds_total") * float64(time.Second))}
}

func (s *etcdServer) stop() error { return s.Close() }

// Close kills etcd: its data is not needed again.
func (s *etcdServer) Close() error {
	if s.command == nil {
		return nil
	}
	err := s.command.Process.Kill()
	_ = s.command.Wait() // Wait only reports the kill signal
	s.command = nil
	if errors.Is(err, os.ErrProcessDone) {
		return nil
	}
	return err
}
