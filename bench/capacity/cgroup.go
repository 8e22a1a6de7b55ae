//go:build linux

package main

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"

	"github.com/jraft-go/jraft/bench/internal/testbed"
)

// cgroup is a memory cgroup of version 1 or 2 that the benchmark has created for one member.
type cgroup struct {
	dir string
	// events is the name of the file that counts the killed processes.
	events string
}

// newCgroup creates a cgroup that limits memory to so many bytes, and allows no swap. An empty parent selects the default.
func newCgroup(parent string, limit int64) (c *cgroup, err error) {
	defer func() {
		if err != nil {
			err = fmt.Errorf("the cap on memory can't be enforced: %w; run as root, name a cgroup that you may "+
				"write with -cgroup, or measure without a cap with -cap 0", err)
		}
	}()
	if parent == "" {
		if parent, err = testbed.ParentCgroup("memory"); err != nil {
			return nil, err
		}
	}
	c = &cgroup{}
	if c.dir, err = os.MkdirTemp(parent, "jraft-capacity-"); err != nil {
		return nil, err
	}
	if err := c.limit(strconv.FormatInt(limit, 10)); err != nil {
		return nil, errors.Join(err, c.remove())
	}
	return c, nil
}

func (c *cgroup) limit(bytes string) error {
	err := c.set("memory.limit_in_bytes", bytes)
	if !errors.Is(err, fs.ErrNotExist) {
		// A new cgroup of version 1 inherits whether it suspends a process that is out of memory, instead of killing it.
		c.events = "memory.oom_control"
		return errors.Join(err, c.set("memory.swappiness", "0"), c.set("memory.oom_control", "0"))
	}
	c.events = "memory.events"
	if err := c.set("memory.max", bytes); err != nil {
		return err
	}
	// A kernel without swap lacks this file.
	if err := c.set("memory.swap.max", "0"); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// set never creates a file, so it fails in a directory that is no cgroup.
func (c *cgroup) set(name, value string) error {
	f, err := os.OpenFile(filepath.Join(c.dir, name), os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	_, err = f.WriteString(value)
	return errors.Join(err, f.Close())
}

// wrap returns a command line that enters the cgroup before it runs args, so that all memory of the program is counted.
func (c *cgroup) wrap(args []string) []string {
	return append([]string{"sh", "-c", `echo $$ > "$0" && exec "$@"`, filepath.Join(c.dir, "cgroup.procs")}, args...)
}

func (c *cgroup) hasKilled() bool {
	events, _ := os.ReadFile(filepath.Join(c.dir, c.events)) // the answer only improves an error message
	return numberAfter(string(events), "oom_kill ") > 0
}

func (c *cgroup) remove() error { return os.Remove(c.dir) }
