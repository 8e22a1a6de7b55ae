//go:build go1.26

package raft

import (
	"time"

	"github.com/jraft-go/jraft/node"
)

// Some programs override Consumer of their NetworkTransport, and learn the leader's progress from the AppendEntries
// calls that pass through. This library makes no such calls, so it feeds them synthetic ones. Otherwise the programs'
// checks for stale reads would always pass.

// startTap supports programs that observe AppendEntries calls by overriding NetworkTransport.Consumer. It periodically
// sends synthetic calls to the channel in. The program forwards them to the channel out, where they are discarded.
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

// feedTap sends a synthetic AppendEntries call with these entries to a program that observes such calls by overriding
// NetworkTransport.Consumer. It does nothing on the leader.
func (r *Raft) feedTap(entries []*Log) {
	if r.tap == nil || r.Node() == nil {
		return
	}
	s := r.Node().Status()
	if s.Role == node.Leader || s.Leader.ID == "" && len(entries) == 0 {
		return
	}
	call := &AppendEntriesRequest{
		Term: uint64(s.Term), LeaderCommitIndex: uint64(max(s.LeaderCommit, s.Commit)),
	}
	call.ProtocolVersion = ProtocolVersionMax
	call.ID, call.Addr = []byte(s.Leader.ID), []byte(serverAddress(s.Leader.Addr))
	for _, l := range entries {
		call.Entries = append(call.Entries, new(*l))
	}
	select {
	case r.tap <- RPC{Command: call, RespChan: make(chan RPCResponse, 1)}:
	case <-r.life.Done():
	}
}
