package fsm_test

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"go.etcd.io/bbolt"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// register keeps the latest command in a database.
type register struct{ db *bbolt.DB }

var bucket, key = []byte("register"), []byte("value")

// store writes the value and the index of its entry in one transaction.
func (r register) store(value string, index raft.Index) error {
	return r.db.Update(func(tx *bbolt.Tx) error {
		b, err := tx.CreateBucketIfNotExists(bucket)
		if err != nil {
			return err
		}
		if err := b.Put(key, []byte(value)); err != nil {
			return err
		}
		return b.SetSequence(uint64(index))
	})
}

func (r register) load() (value string, index raft.Index, err error) {
	err = r.db.View(func(tx *bbolt.Tx) error {
		if b := tx.Bucket(bucket); b != nil {
			value, index = string(b.Get(key)), raft.Index(b.Sequence())
		}
		return nil
	})
	return value, index, err
}

// ApplyBatch returns the database's error. As a command's result, that error would make this member differ from the others.
func (r register) ApplyBatch(b *fsm.Batch) error {
	last := b.Entries[len(b.Entries)-1]
	fmt.Printf("storing %s\n", last.Data)
	return r.store(string(last.Data), last.Index)
}

func (r register) Apply(raft.Entry) any { panic("the member calls ApplyBatch instead") }

// Applied implements fsm.Durable. It need not sync, because bbolt syncs every transaction.
func (r register) Applied() (raft.Index, error) {
	_, index, err := r.load()
	return index, err
}

func (r register) Snapshot() (fsm.Saver, error) {
	value, _, err := r.load()
	return fsm.Bytes(value), err
}

func (r register) Restore(from fsm.SnapshotReader) error {
	value, err := io.ReadAll(from)
	if err != nil {
		return err
	}
	return r.store(string(value), from.Meta().Last.Index)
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
		db, err := bbolt.Open(filepath.Join(dir, "register.db"), 0o600, nil)
		if err != nil {
			panic(err)
		}
		defer db.Close() // after the member has stopped
		t := transport.NewNetwork(1).Transport("n1:7000")
		defer t.Close()
		n, err := node.Start(node.Options{
			ID: "n1", Dir: dir, Peers: []raft.Peer{{ID: "n1", Addr: "n1:7000"}},
			StateMachine: register{db}, Transport: t,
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
	// storing red
	// storing green
}
