package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"
)

// deadAfter is far too short for production, where it must allow for a reboot.
const deadAfter = 3 * time.Second

// machines are the processes of the demo.
type machines struct {
	dir, program string
	addrs        []string // two for each process: for its peers, and for HTTP
	started      int

	mu        sync.Mutex
	processes []*process // that run
}

type process struct {
	id, zone, url string
	cmd           *exec.Cmd
}

// newMachines builds the server, and finds ports for six processes.
func newMachines(ctx context.Context) (*machines, error) {
	dir, err := os.MkdirTemp("", "tenants-")
	if err != nil {
		return nil, err
	}
	m := &machines{dir: dir, program: filepath.Join(dir, "server.exe")} // Windows needs the suffix
	out, err := exec.CommandContext(ctx, "go", "build", "-o", m.program,
		"github.com/jraft-go/jraft/examples/tenants/server").CombinedOutput()
	if err != nil {
		err = fmt.Errorf("can't build the server; run the demo in a clone: %w\n%s", err, out)
		return nil, errors.Join(err, os.RemoveAll(dir))
	}
	// The system hands out no ports this low, so they stay free until they are used.
	for port := 2000 + rand.IntN(7000); len(m.addrs) < 12 && port < 10000; port++ {
		if l, err := net.Listen("tcp", fmt.Sprint("127.0.0.1:", port)); err == nil && l.Close() == nil {
			m.addrs = append(m.addrs, l.Addr().String())
		}
	}
	if len(m.addrs) < 12 {
		return nil, errors.Join(errors.New("there are no free ports on loopback"), os.RemoveAll(dir))
	}
	return m, nil
}

// start starts the next process. The first three are the seeds.
func (m *machines) start(zone string) error {
	addr, web := m.addrs[m.started], m.addrs[6+m.started]
	m.started++
	p := &process{id: fmt.Sprint("n", m.started), zone: zone, url: "http://" + web}
	log, err := os.Create(filepath.Join(m.dir, p.id+".log"))
	if err != nil {
		return err
	}
	defer log.Close()
	p.cmd = exec.Command(m.program, "--id", p.id, "--dir", p.id, "--label", "zone="+zone,
		"--addr", addr, "--http", web, "--seeds", strings.Join(m.addrs[:3], ","),
		"--dead-after", deadAfter.String(), "--election-timeout", "400ms")
	p.cmd.Dir, p.cmd.Stderr = m.dir, log
	if err := p.cmd.Start(); err != nil {
		return err
	}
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
	_ = p.cmd.Process.Kill() // it may have ended already
	_ = p.cmd.Wait()
	m.mu.Lock()
	defer m.mu.Unlock()
	m.processes = slices.DeleteFunc(m.processes, func(other *process) bool { return other == p })
}

func (m *machines) close() {
	for _, p := range m.running() {
		m.kill(p)
	}
}
