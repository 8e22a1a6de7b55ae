//go:build go1.27

package raft

import (
	"time"

	"github.com/jraft-go/jraft/node"
)

// Some programs detect stale reads on a follower by watching the leader's progress in incoming AppendEntries RPCs. They
// intercept the RPCs by overriding NetworkTransport.Consumer. jraft uses a different protocol, so this file generates
// synthetic RPCs for such programs. Without them, a program would never notice that a follower lags.

// startTap starts two goroutines for a program that intercepts AppendEntries RPCs by overriding
// NetworkTransport.Consumer. One periodically sends the program a synthetic RPC on the first channel. The other
// discards the RPCs that the program passes on through the second channel.
func (r *Raft) startTap(in chan<- RPC, out <-chan RPC) {
	r.tap = in
	r.workers.Go(func() {
		for open := true; open; {
			select {
			case _, open = <-out:
			case <-r.life.Done():
				return
			}
		}
	})
	r.workers.Go(func() {
		for tick := time.Tick(r.config.Load().CommitTimeout); ; {
			select {
			case <-tick:
				r.feedTap(nil)
			case <-r.life.Done():
				return
			}
		}
	})
}

// feedTap reports entries to the program as a synthetic AppendEntries RPC. It does so only on a follower, and only if
// the program intercepts RPCs by overriding NetworkTransport.Consumer.
func (r *Raft) feedTap(entries []*Log) {
	if r.tap == nil || r.Node() == nil {
		return
	}
	s := r.Node().Status()
	if s.Role == node.Leader || (s.Leader.ID == "" && len(entries) == 0) {
		return
	}
	call := &AppendEntriesRequest{
		Term: uint64(s.Term), LeaderCommitIndex: uint64(max(s.LeaderCommit, s.Commit)),
	}
	call.ProtocolVersion = ProtocolVersionMax
	call.ID, call.Addr = []byte(s.Leader.ID), []byte(r.leaderAddress(&s))
	for _, l := range entries {
		call.Entries = append(call.Entries, new(*l))
	}
	select {
	case r.tap <- RPC{Command: call, RespChan: make(chan RPCResponse, 1)}:
	case <-r.life.Done():
	}
}
