package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/jraft-go/jraft/examples/internal/child"
)

// deadAfter is how long a process may be silent before the cluster replaces its replicas. The value suits a demo; in
// production it must be longer than a reboot takes.
const deadAfter = 3 * time.Second

// password guards the routes below /raft/. It is new for each run of the demo.
var password = rand.Text()

// machines are the processes of the demo.
type machines struct {
	dir, program string
	addrs        [][2]string // for each process, the Raft address and the HTTP address
	started      int
	fail         func(error) // fail aborts the demo when a process exits unexpectedly

	mu        sync.Mutex
	processes []*process // only the running processes
}

type process struct {
	id, zone, url string
	*child.Process
}

// newMachines builds the server, and finds ports for six processes.
func newMachines(ctx context.Context, fail func(error)) (*machines, error) {
	dir, err := os.MkdirTemp("", "tenants-")
	if err != nil {
		return nil, err
	}
	m := &machines{dir: dir, fail: fail, program: filepath.Join(dir, "server.exe")} // Windows needs the suffix
	out, err := exec.CommandContext(ctx, "go", "build", "-o", m.program,
		"github.com/jraft-go/jraft/examples/tenants/server").CombinedOutput()
	if err != nil {
		err = fmt.Errorf("can't build the server; run the demo in a clone: %w\n%s", err, out)
		return nil, errors.Join(err, os.RemoveAll(dir))
	}
	if m.addrs, err = child.FreeAddrs(6, 2000); err != nil {
		return nil, errors.Join(err, os.RemoveAll(dir))
	}
	return m, nil
}

// start starts one more server process in the given zone. Every process discovers the cluster through the addresses of
// the first three.
func (m *machines) start(zone string) (err error) {
	addr, web := m.addrs[m.started][0], m.addrs[m.started][1]
	m.started++
	p := &process{id: fmt.Sprint("n", m.started), zone: zone, url: "http://" + web}
	cmd := exec.Command(m.program, "--id", p.id, "--dir", p.id, "--label", "zone="+zone,
		"--addr", addr, "--http", web, "--seeds", m.addrs[0][0]+","+m.addrs[1][0]+","+m.addrs[2][0],
		"--dead-after", deadAfter.String(), "--election-timeout", "400ms")
	cmd.Dir, cmd.Env = m.dir, append(os.Environ(), "TENANTS_PASSWORD="+password)
	if p.Process, err = child.Start(cmd, filepath.Join(m.dir, p.id+".log")); err != nil {
		return err
	}
	p.Watch(m.fail)
	m.mu.Lock()
	defer m.mu.Unlock()
	m.processes = append(m.processes, p)
	return nil
}

func (m *machines) running() []*process {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Clone(m.processes)
}

func (m *machines) kill(p *process) {
	p.Kill()
	m.mu.Lock()
	defer m.mu.Unlock()
	m.processes = slices.DeleteFunc(m.processes, func(other *process) bool { return other == p })
}

func (m *machines) close() {
	for _, p := range m.running() {
		m.kill(p)
	}
}
