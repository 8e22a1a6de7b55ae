package tenants

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/net/certs/certstest"
	"github.com/jraft-go/jraft/internal/test/launch"
	"github.com/jraft-go/jraft/raft"
)

const (
	clusterName     = "c" // as in the certificates of certstest
	password        = "open sesame"
	electionTimeout = 500 * time.Millisecond
	deadAfter       = 6 * time.Second
	requestTimeout  = 3 * time.Second
)

// site is the machines of a cluster.
type site struct {
	t       *testing.T
	program string
	root    *certstest.Cert
	client  *http.Client
	seeds   []string

	mu        sync.Mutex
	processes []*process // without the killed ones
	started   int
}

type process struct {
	*launch.Process
	id             raft.PeerID
	zone, dir, url string
	args           []string
}

func newSite(t *testing.T) *site {
	s := &site{t: t, program: launch.Build(t, "../../examples/tenants/server"),
		root: certstest.Authority(t, nil, 365*certstest.Day), seeds: launch.Addrs(t, 3)}
	roots := x509.NewCertPool()
	roots.AddCert(s.root.Certificate)
	s.client = &http.Client{Timeout: requestTimeout + time.Second, Transport: &http.Transport{
		TLSClientConfig: &tls.Config{RootCAs: roots}, MaxIdleConnsPerHost: 32}}
	t.Cleanup(s.client.CloseIdleConnections)
	return s
}

// start starts a process on an empty directory. The first three are the seeds.
func (s *site) start(zone string) *process { return s.startIn(s.t.TempDir(), zone) }

func (s *site) startIn(dir, zone string) *process {
	addr, web := launch.Addr(s.t), launch.Addr(s.t)
	if s.started < len(s.seeds) {
		addr = s.seeds[s.started]
	}
	s.started++
	id, keys := fmt.Sprint("n", s.started), s.t.TempDir()
	own := certstest.Member(s.t, s.root, id)
	for name, text := range map[string]string{
		"tls.crt": own.PEM, "tls.key": own.KeyPEM, "ca.crt": s.root.PEM,
	} {
		require.NoError(s.t, os.WriteFile(filepath.Join(keys, name), []byte(text), 0o600))
	}
	p := &process{id: raft.PeerID(id), zone: zone, dir: dir, url: "https://" + web}
	p.args = []string{"--id", id, "--dir", p.dir, "--label", "zone=" + zone,
		"--addr", addr, "--http", web, "--tls", keys, "--cluster", clusterName,
		"--seeds", strings.Join(s.seeds, ","), "--dead-after", deadAfter.String(),
		"--election-timeout", electionTimeout.String(), "--request-timeout", requestTimeout.String()}
	s.launch(p)
	return p
}

func (s *site) launch(p *process) {
	cmd := exec.Command(s.program, p.args...)
	cmd.Env = append(os.Environ(), "TENANTS_PASSWORD="+password)
	p.Process = launch.Start(s.t, string(p.id), cmd)

	s.mu.Lock()
	defer s.mu.Unlock()
	s.processes = append(s.processes, p)
}

func (s *site) kill(p *process) {
	s.mu.Lock()
	s.processes = slices.DeleteFunc(s.processes, func(other *process) bool { return other == p })
	s.mu.Unlock()
	p.Kill()
}

// running returns the processes that were not killed.
func (s *site) running() []*process {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.processes)
}

// await waits until try succeeds. No process may end meanwhile.
func (s *site) await(what string, try func() error) {
	s.t.Helper()
	began := time.Now()
	launch.Await(s.t, what, func() error {
		for _, p := range s.running() {
			require.False(s.t, p.Ended(), "%s has ended by itself", p.id)
		}
		err := try()
		if err != nil {
			time.Sleep(100 * time.Millisecond) // asking costs the processes more than waiting
		}
		return err
	})
	s.t.Logf("%s: after %.1f s", what, time.Since(began).Seconds())
}

// response has the status 0 if there was none.
type response struct {
	status int
	body   string
}

func (s *site) send(p *process, method, path, key string) response {
	r, err := http.NewRequestWithContext(context.Background(), method, p.url+path, nil)
	if err != nil {
		return response{body: err.Error()}
	}
	r.Header.Set("Authorization", "Bearer "+password)
	if key != "" {
		r.Header.Set("Idempotency-Key", key)
	}
	answer, err := s.client.Do(r)
	if err != nil {
		return response{body: err.Error()}
	}
	defer answer.Body.Close()
	body, err := io.ReadAll(answer.Body)
	if err != nil {
		return response{body: err.Error()}
	}
	return response{answer.StatusCode, strings.TrimSpace(string(body))}
}

func ask[T any](s *site, p *process, method, path string) (value T, err error) {
	r := s.send(p, method, path, "")
	if r.status != http.StatusOK {
		return value, fmt.Errorf("%s answers %s with %d: %s", p.id, path, r.status, r.body)
	}
	return value, json.Unmarshal([]byte(r.body), &value)
}
