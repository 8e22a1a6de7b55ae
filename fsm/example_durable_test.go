package fsm_test

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// fileCounter counts commands. Its file stands in for a database, and one small write for a transaction.
type fileCounter struct {
	file    *os.File
	count   int
	applied raft.Index
}

func openCounter(path string) (*fileCounter, error) {
	file, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, err
	}
	c := &fileCounter{file: file}
	if _, err := fmt.Fscan(file, &c.count, &c.applied); err != nil && err != io.EOF {
		file.Close()
		return nil, err
	}
	return c, nil
}

// store writes the state together with the index of its last entry, so that a crash can't separate them.
func (c *fileCounter) store(count int, applied raft.Index) error {
	if _, err := c.file.WriteAt(fmt.Appendf(nil, "%20d %20d", count, applied), 0); err != nil {
		return err
	}
	c.count, c.applied = count, applied
	return nil
}

// ApplyBatch returns the disk's error. As a command's result, that error would make this member differ from the others.
func (c *fileCounter) ApplyBatch(b *fsm.Batch) error {
	for i, e := range b.Entries {
		fmt.Printf("%s is command %d\n", e.Data, c.count+i+1)
	}
	return c.store(c.count+len(b.Entries), b.Entries[len(b.Entries)-1].Index)
}

func (c *fileCounter) Apply(raft.Entry) any { panic("the member calls ApplyBatch instead") }

// Applied implements fsm.Durable. It syncs, because the entries up to its result may then leave the log.
func (c *fileCounter) Applied() (raft.Index, error) { return c.applied, c.file.Sync() }

func (c *fileCounter) Snapshot() (fsm.Saver, error) { return fsm.Bytes(fmt.Sprint(c.count)), nil }

func (c *fileCounter) Restore(r fsm.SnapshotReader) error {
	var count int
	if _, err := fmt.Fscan(r, &count); err != nil {
		return err
	}
	return c.store(count, r.Meta().Last.Index)
}

// A member runs twice. After its restart, it does not apply the first command again.
func ExampleDurable() {
	ctx := context.Background()
	dir, err := os.MkdirTemp("", "durable")
	if err != nil {
		panic(err)
	}
	defer os.RemoveAll(dir)

	run := func(command string) {
		counter, err := openCounter(filepath.Join(dir, "counter"))
		if err != nil {
			panic(err)
		}
		defer counter.file.Close() // after the member has stopped
		t := transport.NewNetwork(1).Transport("n1:7000")
		defer t.Close()
		n, err := node.Start(node.Options{
			ID: "n1", Dir: dir, Peers: []raft.Peer{{ID: "n1", Addr: "n1:7000"}},
			StateMachine: counter, Transport: t,
		})
		if err != nil {
			panic(err)
		}
		defer n.Stop(ctx)
		if _, err := n.Apply(ctx, []byte(command)); err != nil {
			panic(err)
		}
	}
	run("red")
	run("green")
	// Output:
	// red is command 1
	// green is command 2
}
