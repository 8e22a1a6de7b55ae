package raft_test

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/jraft-go/jraft/contrib/hashicorp/raft"
)

// A program of hashicorp/raft, with only its import changed.
func ExampleNewRaft() {
	config := raft.DefaultConfig()
	config.LocalID, config.LogOutput = "a", io.Discard
	store := raft.NewInmemStore()
	addr, transport := raft.NewInmemTransport("")
	r, err := raft.NewRaft(config, &raft.MockFSM{}, store, store, raft.NewInmemSnapshotStore(),
		transport)
	if err != nil {
		panic(err)
	}
	defer func() { _ = r.Shutdown().Error() }()
	servers := []raft.Server{{ID: "a", Address: addr}}
	if err := r.BootstrapCluster(raft.Configuration{Servers: servers}).Error(); err != nil {
		panic(err)
	}
	<-r.LeaderCh()
	fmt.Println("write:", r.Apply([]byte("command"), time.Minute).Error())

	// New here: a linearizable read, on any member.
	_, err = r.Node().Read(context.Background())
	fmt.Println("read:", err)
	// Output:
	// write: <nil>
	// read: <nil>
}
