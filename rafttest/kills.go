package rafttest

import (
	"cmp"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/raft"
)

// This file checks the databases that killed processes leave behind. Only the end of a process can interrupt a state
// machine between two of its transactions. kills_child.go has the side of those processes.

// kills is how many processes are killed. A gap that takes a quarter of a command's time is missed once in 100,000 tests.
const kills = 40

// remains describes the database of a child process that has ended.
type remains struct {
	applied raft.Index
	state   string
}

// breaksWhenKilled returns a failure message, or "".
func (c *checker) breaksWhenKilled() string {
	plan := killPlan{Test: c.databases.t.Name()}
	for _, e := range c.log[:c.numApplied] {
		if e.Kind == raft.EntryConfiguration {
			plan.Members = e.configuration
		} else {
			plan.Commands = append(plan.Commands, plannedCommand{e.ID(), e.Time, e.Data})
		}
	}
	if len(plan.Commands) == 0 || killer != nil {
		return ""
	}
	plan.Members.Index = plan.Commands[0].ID.Index - 1

	// The first child ends normally. Its database shows whether the children run the same state machine as this group.
	plan.Synced, plan.BatchSize = min(len(plan.Commands), kills), 1
	left, err := c.runChild(&plan)
	if err == nil {
		err = c.compareRemains(&plan, []remains{left})
	}
	if err != nil {
		c.databases.t.Log("rafttest: crashes within a command are not tested, because a child process can't repeat this test "+
			"up to its group; give each NewDurable a test or subtest of its own:", err)
		return ""
	}

	var all []remains
	for i := range kills {
		plan.Killed, plan.Synced, plan.BatchSize = true, 1+i/2%len(plan.Commands), 1+2*(i%2)
		left, err := c.runChild(&plan)
		if err != nil {
			return fmt.Sprintf("after a process was killed, %v", err)
		}
		all = append(all, left)
	}
	if err := c.compareRemains(&plan, all); err != nil {
		return fmt.Sprintf("after a process was killed, %v\nStore the index in the same transaction as the effects of the "+
			"commands, or a crash makes the member apply a command twice, or not at all", err)
	}
	return ""
}

// runChild runs a child process, and opens the database that it leaves.
func (c *checker) runChild(plan *killPlan) (left remains, err error) {
	c.progress()
	scratch := c.databases.newDir()
	plan.Dir = c.databases.newDir()
	defer os.RemoveAll(plan.Dir)
	program, err := os.Executable()
	if err != nil {
		return left, err
	}
	file := filepath.Join(scratch, "plan")
	data, err := json.Marshal(plan)
	if err = cmp.Or(err, os.WriteFile(file, data, 0o600)); err != nil {
		return left, err
	}
	child := exec.Command(program, "-test.timeout=2m", "-test.run="+runPattern(plan.Test))
	// The child can't remove its temporary files.
	child.Env = append(os.Environ(), planVariable+"="+file, "TMPDIR="+scratch, "TMP="+scratch, "GOTMPDIR="+scratch)
	if output, err := child.CombinedOutput(); !strings.Contains(string(output), lastWords) {
		return left, fmt.Errorf("a child process has ended early (%v):\n%s", err, output)
	}

	m, err := c.databases.open(plan.Dir)
	if err != nil {
		return left, fmt.Errorf("its database can't be opened: %w", err)
	}
	defer discard(m)
	left.applied, err = m.(fsm.Durable).Applied()
	if synced := plan.entry(plan.Synced - 1).Index; err != nil || left.applied < synced {
		return left, fmt.Errorf("its Applied returns %d, %v, although it had returned %d before\nApplied must make the state durable",
			left.applied, err, synced)
	}
	configure(m, plan.Members)
	left.state = c.stateOf(m)
	return left, nil
}

// compareRemains compares each database with one that has applied the same commands without a crash.
func (c *checker) compareRemains(plan *killPlan, all []remains) error {
	slices.SortFunc(all, func(a, b remains) int { return cmp.Compare(a.applied, b.applied) })
	m, done := c.machine(), 0
	defer discard(m)
	configure(m, plan.Members)
	for _, left := range all {
		for ; plan.entry(done).Index <= left.applied && done < maxChildCommands; done++ {
			c.progress()
			if err := plan.apply(m, done, done+1); err != nil {
				return err
			}
		}
		if want := c.stateOf(m); left.state != want {
			return fmt.Errorf("its database reports entry %d as applied, but differs from the state after that entry: %s",
				left.applied, difference(left.state, want))
		}
	}
	return nil
}
