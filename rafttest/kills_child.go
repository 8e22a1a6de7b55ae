package rafttest

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/raft"
)

const (
	// planVariable names the environment variable with the file of a child process's killPlan.
	planVariable = "RAFTTEST_CHILD"
	// lastWords is printed by a child that ends as planned.
	lastWords        = "rafttest: this child process is about to be killed"
	maxChildCommands = 10_000
)

// killPlan tells a child process what to apply.
type killPlan struct {
	Test, Dir string
	Members   raft.Configuration
	Commands  []plannedCommand
	// The child applies Synced commands, and calls Applied. If Killed is set, it goes on in batches until it is killed.
	Synced, BatchSize int
	Killed            bool
}

type plannedCommand struct {
	ID   raft.LogID
	Time time.Time
	Data []byte
}

// entry returns the i-th command. After the last one, the commands are repeated with new indexes.
func (p *killPlan) entry(i int) raft.Entry {
	n := len(p.Commands)
	at := p.Commands[min(i, n-1)]
	return raft.Entry{Term: at.ID.Term, Index: at.ID.Index + raft.Index(max(i+1-n, 0)), Kind: raft.EntryCommand, Time: at.Time,
		Data: slices.Clone(p.Commands[i%n].Data)}
}

func (p *killPlan) apply(m fsm.StateMachine, from, to int) error {
	var entries []raft.Entry
	for i := from; i < to; i++ {
		entries = append(entries, p.entry(i))
	}
	var b fsm.Batch
	b.Reset(entries)
	return batcherOf(m).ApplyBatch(&b)
}

// killer is nil except in a child process. That process sends before and after a batch, and is then killed at a random
// moment of the next few batches. The goroutine is started with the package, because it needs the real clock.
var killer = startKiller()

// resumed is set once the child has gone on after its second send. On a busy machine that can take longer than many batches, and
// a kill meanwhile would interrupt no command.
var resumed atomic.Bool

func startKiller() chan struct{} {
	if os.Getenv(planVariable) == "" {
		return nil
	}
	marks := make(chan struct{})
	go func() {
		<-marks
		begun := time.Now()
		<-marks
		batch := time.Since(begun)
		for !resumed.Load() {
			<-time.After(100 * time.Microsecond)
		}
		<-time.After(rand.N(3*batch + 1))
		// If this fails, the test's timeout ends the process.
		if self, err := os.FindProcess(os.Getpid()); err == nil {
			_ = self.Kill()
		}
	}()
	return marks
}

// applyIfChild returns only if this process is no child of the given test.
func applyIfChild(t testing.TB, open func(dir string) (fsm.StateMachine, error)) {
	if killer == nil {
		return
	}
	must := func(err error) {
		if err != nil {
			t.Fatal("rafttest: ", err)
		}
	}
	var p killPlan
	data, err := os.ReadFile(os.Getenv(planVariable))
	must(err)
	must(json.Unmarshal(data, &p))
	if p.Test != t.Name() {
		return
	}
	m, err := open(p.Dir)
	must(err)
	configure(m, p.Members)
	must(p.apply(m, 0, p.Synced))
	_, err = m.(fsm.Durable).Applied()
	must(err)
	if !p.Killed {
		discard(m)
	}
	fmt.Println(lastWords)
	killer <- struct{}{}
	for i := p.Synced; p.Killed && i+p.BatchSize <= maxChildCommands; i += p.BatchSize {
		must(p.apply(m, i, i+p.BatchSize))
		if i == p.Synced {
			killer <- struct{}{}
			resumed.Store(true)
		}
	}
	resumed.Store(true)
	for {
		killer <- struct{}{}
	}
}
