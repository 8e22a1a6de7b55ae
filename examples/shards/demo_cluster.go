package main

import (
	secure "crypto/rand"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"path/filepath"

	"github.com/jraft-go/jraft/raft"
)

// cluster is the processes of the demo.
type cluster struct {
	layout
	dir, password string
	port          int // the last one that was tried
	running       map[raft.PeerID]*exec.Cmd
}

func newCluster(shards int) (*cluster, error) {
	dir, err := os.MkdirTemp("", "shards-")
	// The system hands out no ports this low, so that of a killed process stays free.
	return &cluster{layout: layout{Shards: shards}, dir: dir, password: secure.Text()[:12],
		port: 12000 + rand.IntN(6000), running: map[raft.PeerID]*exec.Cmd{}}, err
}

func (c *cluster) freeAddr() (addr string, err error) {
	for range 100 {
		c.port++
		var l net.Listener
		if l, err = net.Listen("tcp", fmt.Sprint("127.0.0.1:", c.port)); err == nil {
			return l.Addr().String(), l.Close()
		}
	}
	return "", err
}

// extend adds processes to the layout.
func (c *cluster) extend(n int) (err error) {
	for range n {
		p := process{ID: raft.PeerID(fmt.Sprint("n", len(c.Processes)+1))}
		for _, addr := range []*string{&p.Raft, &p.HTTP} {
			if *addr, err = c.freeAddr(); err != nil {
				return err
			}
		}
		c.Processes = append(c.Processes, p)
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
	log, err := os.OpenFile(filepath.Join(c.dir, id+".log"),
		os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	defer log.Close()
	cmd := exec.Command(program, "serve", "--id", id, "--dir", id, "--attached")
	cmd.Args, cmd.Dir, cmd.Stderr = append(cmd.Args, flags...), c.dir, log
	cmd.Env = append(os.Environ(), "SHARDS_PASSWORD="+c.password)
	if _, err := cmd.StdinPipe(); err != nil { // it is closed however the demo ends
		return err
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	c.running[p.ID] = cmd
	return nil
}

func (c *cluster) kill(id raft.PeerID) {
	_ = c.running[id].Process.Kill() // it may have ended already
	_ = c.running[id].Wait()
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
