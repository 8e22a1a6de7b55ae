package main

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"time"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
	"github.com/jraft-go/jraft/transport/tcptransport"
)

var (
	quiet   = slog.New(slog.DiscardHandler)
	command = make([]byte, 128)
)

// patience is the election timeout. It keeps a busy machine from causing elections.
const patience = 5 * time.Second

// blank is a state machine whose commands only have a result, and whose snapshot has that many MiB of zeros.
type blank struct {
	result    resultFunc
	mebibytes int
}

func (b blank) Apply(e raft.Entry) any       { return b.result(e.Index) }
func (b blank) Snapshot() (fsm.Saver, error) { return b, nil }
func (blank) Release()                       {}

func (b blank) Save(_ context.Context, w fsm.SnapshotWriter) (err error) {
	block := make([]byte, 64<<10)
	for i := 0; i < 16*b.mebibytes && err == nil; i++ {
		_, err = w.Write(block)
	}
	return err
}

func (blank) Restore(r fsm.SnapshotReader) error {
	_, err := io.Copy(io.Discard, r)
	return err
}

func (b blank) machine() fsm.StateMachine { return b }

func newCounter() fsm.StateMachine { return blank{result: countResult} }

// listen returns that many peers, and their transports on the loopback.
func listen(count int) (peers []raft.Peer, links []transport.Transport) {
	for i := range count {
		link := must(tcptransport.Listen("127.0.0.1:0", tcptransport.WithLogger(quiet)))
		peers = append(peers, raft.Peer{ID: raft.PeerID(fmt.Sprint("n", i)), Addr: link.Addr()})
		links = append(links, link)
	}
	return peers, links
}

// steady turns off what would disturb a short measurement: snapshots, the throttle, and changes of the leader.
func steady(o *node.Options) {
	o.Logger, o.ElectionTimeout, o.Snapshot.Bytes = quiet, patience, -1
	o.KeepSlowLeader, o.AllowOverload = true, true
}

// start returns the members of a new group, with the leader first.
func start(count int, newMachine func() fsm.StateMachine) []*node.Node {
	peers, links := listen(count)
	return startOn(peers, links, newMachine)
}

// startOn is start with the given transports.
func startOn(peers []raft.Peer, links []transport.Transport, newMachine func() fsm.StateMachine) (members []*node.Node) {
	for i, p := range peers {
		o := node.Options{
			ID: p.ID, Dir: newDir(), Transport: links[i], Peers: peers, Bootstrap: node.BootstrapIfEmpty, StateMachine: newMachine(),
		}
		steady(&o)
		if len(peers) == 1 {
			o.ElectionTimeout = 100 * time.Millisecond // a sole voter's first write and its restore wait for that long
		}
		members = append(members, must(node.Start(o)))
	}
	for _, n := range members {
		must(n.Read(ctx))
	}
	i := slices.IndexFunc(members, func(n *node.Node) bool { return n.Status().Role == node.Leader })
	members[0], members[i] = members[i], members[0]
	return members
}

func leaderOf(count int, newMachine func() fsm.StateMachine) *node.Node {
	return start(count, newMachine)[0]
}
