package main

import (
	"errors"
	"fmt"
	"io"
	"math"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	wal "github.com/hashicorp/raft-wal"

	contrib "github.com/jraft-go/jraft/contrib/hashicorp"
)

// This file runs one program on hashicorp/raft, and on contrib/hashicorp. Both use raft-wal behind a cache, and TCP.

type library bool

const upstream, layer library = false, true

// server has the methods of both libraries' Raft that the rows call.
type server interface {
	Apply([]byte, time.Duration) raft.ApplyFuture
	BootstrapCluster(raft.Configuration) raft.Future
	State() raft.RaftState
	VerifyLeader() raft.Future
}

type stateless struct{}

func (stateless) Apply(l *raft.Log) any               { return int64(l.Index) }
func (stateless) Snapshot() (raft.FSMSnapshot, error) { return nil, errors.ErrUnsupported }
func (stateless) Restore(io.ReadCloser) error         { return errors.ErrUnsupported }

func (l library) start(id raft.ServerID) (server, raft.ServerAddress) {
	c := raft.DefaultConfig()
	c.LocalID, c.Logger, c.SnapshotThreshold = id, hclog.NewNullLogger(), math.MaxInt32
	c.MaxAppendEntries, c.BatchApplyCh, c.LeaderLeaseTimeout = 1024, true, c.HeartbeatTimeout
	store := must(wal.Open(newDir(), wal.WithLogger(c.Logger)))
	cache, snapshots := must(raft.NewLogCache(1024, store)), raft.NewInmemSnapshotStore()
	if l == layer {
		link := must(contrib.NewTCPTransport("127.0.0.1:0", nil, 3, patience, io.Discard))
		return must(contrib.NewRaft(c, stateless{}, cache, store, snapshots, link)), link.LocalAddr()
	}
	link := must(raft.NewTCPTransport("127.0.0.1:0", nil, 3, patience, io.Discard))
	return must(raft.NewRaft(c, stateless{}, cache, store, snapshots, link)), link.LocalAddr()
}

// leader starts a group of three.
func (l library) leader() server {
	var servers []server
	var conf raft.Configuration
	for i := range 3 {
		id := raft.ServerID(fmt.Sprint("n", i))
		s, addr := l.start(id)
		servers, conf.Servers = append(servers, s), append(conf.Servers, raft.Server{ID: id, Address: addr})
	}
	check(servers[0].BootstrapCluster(conf).Error())
	poll := time.NewTicker(10 * time.Millisecond)
	defer poll.Stop()
	for i := 0; ; i++ {
		if s := servers[i%3]; s.State() == raft.Leader {
			check(s.Apply(command, 0).Error())
			return s
		}
		<-poll.C
	}
}

func hashicorpWrites(l library, count int, cmd []byte) load {
	s := l.leader()
	return callers(count, func(_, _ int) { check(s.Apply(cmd, 0).Error()) })
}

func hashicorpReads(l library, count int) load {
	s := l.leader()
	return callers(count, func(_, _ int) { check(s.VerifyLeader().Error()) })
}

func layerWrites(count int) (feature, baseline load) {
	return hashicorpWrites(layer, count, command), hashicorpWrites(upstream, count, command)
}

func layerReads(count int) (feature, baseline load) {
	return hashicorpReads(layer, count), hashicorpReads(upstream, count)
}
