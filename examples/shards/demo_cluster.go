package main

import (
	"crypto/rand"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"

	"github.com/jraft-go/jraft/examples/internal/child"
	"github.com/jraft-go/jraft/raft"
)

// cluster is the processes of the demo.
type cluster struct {
	layout
	dir, password string
	running       map[raft.PeerID]*child.Process
	fail          func(error) // fail aborts the demo when a process exits unexpectedly
}

func newCluster(shards int, fail func(error)) (*cluster, error) {
	dir, err := os.MkdirTemp("", "shards-")
	return &cluster{layout: layout{Shards: shards}, dir: dir, password: rand.Text()[:12],
		running: map[raft.PeerID]*child.Process{}, fail: fail}, err
}

// extend adds processes to the layout.
func (c *cluster) extend(n int) error {
	addrs, err := child.FreeAddrs(n, 12000)
	if err != nil {
		return err
	}
	for _, a := range addrs {
		id := raft.PeerID(fmt.Sprint("n", len(c.Processes)+1))
		c.Processes = append(c.Processes, process{ID: id, Raft: a[0], HTTP: a[1]})
	}
	text, _ := json.MarshalIndent(c.layout, "", "  ")
	file := filepath.Join(c.dir, "layout.json")
	if err := os.WriteFile(file+".new", text, 0o600); err != nil {
		return err
	}
	return os.Rename(file+".new", file)
}

func (c *cluster) start(p process, flags ...string) error {
	program, err := os.Executable()
	if err != nil {
		return err
	}
	id := string(p.ID)
	cmd := exec.Command(program, "serve", "--id", id, "--dir", id, "--attached")
	cmd.Args, cmd.Dir = append(cmd.Args, flags...), c.dir
	cmd.Env = append(os.Environ(), "SHARDS_PASSWORD="+c.password)
	run, err := child.Start(cmd, filepath.Join(c.dir, id+".log"))
	if err == nil {
		c.running[p.ID] = run
		run.Watch(c.fail)
	}
	return err
}

func (c *cluster) kill(id raft.PeerID) {
	c.running[id].Kill()
	delete(c.running, id)
}

func (c *cluster) close() {
	for id := range c.running {
		c.kill(id)
	}
}

func (c *cluster) adminURLs() (urls []string) {
	for _, p := range c.Processes {
		urls = append(urls, fmt.Sprintf("http://admin:%s@%s/raft", c.password, p.HTTP))
	}
	return urls
}
