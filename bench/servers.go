package main

import (
	"fmt"
	"io"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"github.com/jraft-go/jraft/bench/internal/control"
	"github.com/jraft-go/jraft/bench/internal/systems"
	"github.com/jraft-go/jraft/bench/internal/testbed"
	"github.com/jraft-go/jraft/bench/internal/workload"
)

// serverCells lists the default workloads of the -servers benchmark, in the syntax of the -cells flag.
const serverCells = "128x64,128x512,k128x64,k128x512,r64,r512"

// serverSystems lists the key-value servers that the -servers benchmark compares. Their clients run in a separate
// process.
var serverSystems = []string{
	systems.NameServiceClient, systems.NameServiceAtomic, systems.NameService, systems.NameServiceH2,
	systems.NameEtcdServer, systems.NameServiceEmpty,
}

// startClients waits until all three servers are ready, and then starts the clients' process.
func (c *cluster) startClients(o options) (err error) {
	for _, p := range c.members {
		// Skip the wait for etcd, whose clients block until their server is ready.
		if err == nil && c.system != systems.NameEtcdServer {
			_, err = p.await("the start", func(r control.Replica) bool { return r.Applied > 0 })
		}
	}
	if err != nil {
		return err
	}
	if c.clients, err = startMember(c.system, systems.ClientsID, o); err != nil {
		return err
	}
	_, err = c.clients.ask(control.Request{Op: control.OpStart, Peers: c.peers})
	return err
}

// fill stores each key once, so that every get finds a value.
func (c *cluster) fill(keys int) error {
	c.keys = keys
	if systems.IsService(c.system) {
		return c.fillOnLeader()
	}
	_, err := c.clients.ask(control.Request{
		Op: control.OpFill, Peers: c.peers, Count: keys, Cell: workload.Writes(128, 64),
	})
	return err
}

// fillOnLeader creates the keys with bulk commands on the leader, because millions of single puts would take minutes.
// It returns when every member has the keys.
func (c *cluster) fillOnLeader() error {
	leader, err := c.leader()
	if err != nil {
		return err
	}
	if _, err := leader.ask(control.Request{Op: control.OpFill, Count: c.keys, Cell: workload.Writes(128, 1)}); err != nil {
		return err
	}
	filled, err := leader.ask(control.Request{Op: control.OpStatus})
	for _, p := range c.members {
		if err == nil {
			_, err = p.await("the keys", func(r control.Replica) bool { return r.Applied >= filled.Replica.Applied })
		}
	}
	return err
}

// withEtcd removes etcd's server from the options if its program can't be run. It also returns a sentence for the
// report, with etcd's version or the reason for skipping it.
func withEtcd(o options, progress io.Writer) (options, string) {
	at := slices.Index(o.systems, systems.NameEtcdServer)
	if at < 0 {
		return o, ""
	}
	var version string
	var err error
	if o.etcd == "" {
		fmt.Fprintln(progress, "building etcd's server, which takes a few minutes the first time")
		o.etcd, err = buildEtcd(o.dirs.Of(0))
	}
	if err == nil {
		version, err = testbed.EtcdVersion(o.etcd)
	}
	if err == nil {
		return o, "`" + systems.NameEtcdServer + "` is " + version + ".\n"
	}
	skipped := fmt.Sprintf("`%s` was skipped: %v.\n", systems.NameEtcdServer, err)
	fmt.Fprint(progress, skipped)
	o.systems = slices.Delete(slices.Clone(o.systems), at, at+1)
	return o, skipped
}

// compareServers formats the measurements of the -servers benchmark as a section of the report.
func compareServers(o options, all []measurement, c circumstances) section {
	p := comparison{all, o.cells, o.systems}
	summary := p.summary(o.systems[0], func(workload.Cell) string { return systems.NameEtcdServer }, "etcd")
	return section{name: "servers", text: c.String() + summary, details: strings.Join([]string{
		p.table("Requests per second, and the ratio to etcd's", func(one workload.Cell, system string) string {
			text := thousands(p.median(one, system, opsPerSecond))
			if r := p.ratio(one, system, systems.NameEtcdServer, opsPerSecond); r != 0 &&
				system != systems.NameEtcdServer {
				text += fmt.Sprintf(" (%.2f)", r)
			}
			return text
		}),
		p.latencies(),
		p.table("CPU time per request in us, of the three servers and of the clients, and how much of "+
			"the machine's they used", func(one workload.Cell, system string) string {
			return fmt.Sprintf("%.0f + %.0f, %.0f %%", p.median(one, system, cpu),
				p.median(one, system, clientCPU), 100*p.busy(one, system))
		}),
		p.syncs(),
	}, "")}
}

func clientCPU(m measurement) float64 { return m.ClientCPUMillisPerOp * 1000 }

// buildEtcd builds etcd's server into dir, from the version in go.mod, and returns the path of the program.
func buildEtcd(dir string) (string, error) {
	program := filepath.Join(dir, "etcd")
	if text, err := exec.Command("go", "build", "-o", program, "go.etcd.io/etcd/server/v3").CombinedOutput(); err != nil {
		return "", fmt.Errorf("building etcd failed: %w: %s; run this command in the directory bench, or name a program with -etcd", err, text)
	}
	return program, nil
}
