//go:build linux

package main

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/jraft-go/jraft/bench/internal/testbed"
	"github.com/jraft-go/jraft/client"
	"github.com/jraft-go/jraft/cluster"
)

// deployment is the processes of one cluster, or of separate groups with three processes each.
type deployment struct {
	// groups is the number of the cluster's groups, or 0 for separate groups.
	groups int
	// leases makes the servers keep leases, and use them for all gets.
	leases    bool
	urls      []string
	processes []*exec.Cmd
	// direct has a client for each process, which talks to no other.
	direct []*http.Client
}

// start starts the processes. Call stop even if it fails.
func (d *deployment) start(o *options, program, dir string, processes int) error {
	if err := os.Mkdir(dir, 0o700); err != nil {
		return err
	}
	addrs, err := o.reserve(2 * processes)
	if err != nil {
		return err
	}
	for i := range processes {
		id, web, firstSeed := fmt.Sprint("n", i+1), addrs[processes+i], 0
		if d.groups == 0 {
			firstSeed = i - i%testbed.Members
		}
		log, err := os.Create(filepath.Join(dir, id+".log"))
		if err != nil {
			return err
		}
		p := exec.Command("nice", "-n", strconv.Itoa(o.nice), program, serveCommand, "--groups", strconv.Itoa(d.groups), "--id", id,
			"--dir", filepath.Join(dir, id), "--addr", addrs[i], "--http", web,
			"--seeds", strings.Join(addrs[firstSeed:][:testbed.Members], ","))
		if d.leases {
			p.Args = append(p.Args, "--leases")
		}
		// A server must not outlive the benchmark, and must not get the terminal's SIGINT.
		p.Stderr, p.SysProcAttr = log, &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL, Setpgid: true}
		err = p.Start()
		_ = log.Close() // the process has its own descriptor
		if err != nil {
			return err
		}
		d.urls, d.processes = append(d.urls, "http://"+web), append(d.processes, p)
		d.direct = append(d.direct, &http.Client{Transport: client.New(d.urls[i])})
	}
	return nil
}

func (d *deployment) stop() {
	for _, p := range d.processes {
		// Both errors only say that the process has ended.
		_ = p.Process.Kill()
		_ = p.Wait()
	}
}

// prepare waits until all processes serve, and creates a cluster's groups.
func (d *deployment) prepare(ctx context.Context) error {
	for i, c := range d.direct {
		if _, err := client.Call[struct{}](ctx, c, http.MethodGet, "/raft/readyz", nil); err != nil {
			return fmt.Errorf("waiting for %s: %w", d.urls[i], err)
		}
	}
	if d.groups == 0 {
		return nil
	}
	if err := d.awaitBalance(ctx); err != nil {
		return err
	}
	for g := range d.groups {
		if _, err := client.Call[string](ctx, d.direct[0], http.MethodPut, "/groups/"+groupName(g), nil); err != nil {
			return err
		}
	}
	return d.awaitBalance(ctx)
}

// awaitBalance waits until all processes have joined the cluster, and it has planned no move for a few seconds.
func (d *deployment) awaitBalance(ctx context.Context) error {
	const calmTime, pause = 3 * time.Second, 250 * time.Millisecond
	for calmSince := time.Now(); time.Since(calmSince) < calmTime; {
		h, err := client.Call[cluster.Health](ctx, d.direct[0], http.MethodGet, "/health", nil)
		if err != nil {
			return fmt.Errorf("waiting for the cluster to balance itself: %w", err)
		}
		if !h.OK() || h.Moves > 0 || h.Processes["up"] < len(d.urls) {
			calmSince = time.Now()
		}
		select {
		case <-time.After(pause):
		case <-ctx.Done():
			return fmt.Errorf("the cluster has not balanced itself: %w; its health is %+v", ctx.Err(), h)
		}
	}
	return nil
}

func (d *deployment) usage(ctx context.Context) ([]usage, error) {
	all := make([]usage, len(d.direct))
	return all, testbed.Together(len(all), func(i int) (err error) {
		all[i], err = client.Call[usage](ctx, d.direct[i], http.MethodGet, "/usage", nil)
		return err
	})
}
