package raft

// This file must not import the package by its path: a program may have it under that of
// hashicorp/raft, and "go mod tidy" would then fail.

import (
	"context"
	"fmt"
	"io"
	"time"
)

// A program of hashicorp/raft runs unchanged.
func ExampleNewRaft() {
	config := DefaultConfig()
	config.LocalID, config.LogOutput = "a", io.Discard
	store := NewInmemStore()
	addr, transport := NewInmemTransport("")
	r, err := NewRaft(config, &MockFSM{}, store, store, NewInmemSnapshotStore(),
		transport)
	if err != nil {
		panic(err)
	}
	defer func() { _ = r.Shutdown().Error() }()
	servers := []Server{{ID: "a", Address: addr}}
	if err := r.BootstrapCluster(Configuration{Servers: servers}).Error(); err != nil {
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
