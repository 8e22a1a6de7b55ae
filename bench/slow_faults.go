package main

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/jraft-go/jraft/bench/internal/testbed"
	"github.com/jraft-go/jraft/internal/netproxy"
)

// slowdown is a way to make one member's machine slow. All of them need Linux.
type slowdown struct {
	label        string
	needsProxies bool
	begin        func(c *cluster, member *process, o options) (heal func() error, err error)
}

var slowdowns = map[string]slowdown{
	"links": {"round trips of 100 ms", true, slowLinks},
	"cpu":   {"a tenth of a processor", false, slowProcessor},
	"disk":  {"a volume of 50 ms and 10 MiB/s", false, slowVolume},
}

func slowLinks(c *cluster, member *process, _ options) (func() error, error) {
	if len(c.network.Conns(member.id, netproxy.Any)) == 0 {
		return nil, errors.New("the leader's connections were not found in /proc; -slow needs Linux")
	}
	delay := func(d time.Duration) {
		c.network.SetDelay(member.id, netproxy.Any, d)
		c.network.SetDelay(netproxy.Any, member.id, d)
	}
	delay(50 * time.Millisecond)
	return func() error {
		delay(0)
		return nil
	}, nil
}

// separateLinks puts a proxy in front of each member, which tells the other members' connections apart. Each member must
// have one address for all peers, because the libraries replicate the addresses.
func (c *cluster) separateLinks() (err error) {
	processes := slices.Clone(c.members)
	for i, p := range processes {
		c.peers[i].Addr, err = c.network.ListenShared(func(conn net.Conn) string { return dialerOf(conn, processes) },
			p.id, func() (net.Conn, error) { return net.Dial("tcp", p.addr) })
		if err != nil {
			return err
		}
	}
	return nil
}

// dialerOf returns the ID of the process at the other end of a connection, or "" if /proc does not show it.
func dialerOf(conn net.Conn, processes []*process) string {
	const localColumn, remoteColumn, inodeColumn = 1, 2, 9
	port := func(a net.Addr) string { return fmt.Sprintf(":%04X", a.(*net.TCPAddr).Port) }
	sockets, _ := os.ReadFile("/proc/net/tcp")
	for line := range strings.Lines(string(sockets)) {
		columns := strings.Fields(line)
		if !strings.HasSuffix(columns[localColumn], port(conn.RemoteAddr())) ||
			!strings.HasSuffix(columns[remoteColumn], port(conn.LocalAddr())) {
			continue
		}
		for _, p := range processes {
			files, _ := filepath.Glob(fmt.Sprintf("/proc/%d/fd/*", p.command.Process.Pid))
			for _, file := range files {
				if target, _ := os.Readlink(file); target == "socket:["+columns[inodeColumn]+"]" {
					return p.id
				}
			}
		}
	}
	return ""
}

// slowProcessor gives the member 10 ms of CPU time in each 100 ms, as a limit of 100m does on Kubernetes.
func slowProcessor(_ *cluster, member *process, _ options) (heal func() error, err error) {
	parent, err := testbed.ParentCgroup("cpu")
	if err != nil {
		return nil, err
	}
	dir, err := os.MkdirTemp(parent, "jraft-bench-")
	if err != nil {
		return nil, fmt.Errorf("limiting the processor needs root: %w", err)
	}
	member.cgroup = dir
	file, unlimited := "cpu.max", "max"
	if _, err := os.Stat(filepath.Join(dir, file)); errors.Is(err, fs.ErrNotExist) {
		file, unlimited = "cpu.cfs_quota_us", "-1"
	}
	set := func(name, value string) error { return os.WriteFile(filepath.Join(dir, name), []byte(value), 0) }
	return func() error { return set(file, unlimited) },
		errors.Join(set(file, "10000"), set("cgroup.procs", strconv.Itoa(member.command.Process.Pid)))
}

func slowVolume(c *cluster, member *process, o options) (func() error, error) {
	mount := filepath.Dir(o.dirs.Of(slices.Index(c.members, member)))
	healthy, err := testbed.ReadLimits(mount)
	if err != nil || len(o.dirs) != members {
		return nil, errors.Join(errors.New("run the benchmark under ./volumes, with a -dir for each volume"), err)
	}
	return func() error { return healthy.Write(mount) },
		testbed.VolumeLimits{IOPS: 100, MiB: 10, Latency: 50 * time.Millisecond}.Write(mount)
}
