package replica

import (
	"fmt"
	"slices"

	"github.com/jraft-go/jraft/internal/member"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/raft"
)

// A member that can't use its newest snapshot replays its log instead, if the log reaches back far enough. But a typed
// program may have dropped a command which that snapshot covers, and the member would stop at that command.

// hideDroppedCommands returns the log as if it were compacted up to the unusable snapshot, if the program can't replay it.
// The member then lacks its state, and gets the leader's snapshot. The store keeps the entries, so a program that has the
// command can still replay them. A sole voter has no leader to ask, and stops at the command with an error that names it.
func (r *Replica) hideDroppedCommands(log logmanager.Stored, state *member.Recovered) logmanager.Stored {
	lost, from := state.Damaged.Last, max(state.Snapshot.Last.Index, state.Kept)+1
	isInLog := log.Base.Index < from && from <= lost.Index && lost.Index <= log.Last.Index
	if r.opts.Typed == nil || r.opts.Witness || !isInLog || len(state.Damaged.Configuration.Voters) < 2 {
		return log
	}
	err := r.findDroppedCommand(from, lost)
	if err == nil {
		return log
	}
	r.Logger.Warn("raft: this program can't replay the log in place of the newest snapshot, so the member waits for the "+
		"leader's snapshot; if no other member has the state, run a program that has the command", "error", err)
	var runs []logmanager.Run
	for _, run := range log.Runs {
		if run.First <= lost.Index+1 {
			runs, run.First = nil, lost.Index+1
		}
		if run.First <= log.Last.Index {
			runs = append(runs, run)
		}
	}
	log.Base, log.Runs = lost, runs
	log.Configurations = slices.DeleteFunc(slices.Clone(log.Configurations), func(e raft.Entry) bool { return e.Index <= lost.Index })
	return log
}

// findDroppedCommand returns an error about the first entry in the given range that the program can't apply. It returns nil
// if the log can't be read, which the replay then reports, or if the log has another entry in place of last.
func (r *Replica) findDroppedCommand(from raft.Index, last raft.LogID) (dropped error) {
	for {
		entries, err := r.stores.ReadEntries(from, last.Index)
		if err != nil {
			return nil
		}
		for _, e := range entries {
			cmd := e.Data
			if e.Kind == raft.EntrySession {
				session, _ := message.DecodeSession(cmd) // the replay reports a damaged session
				cmd = session.Command
			}
			if dropped == nil && (e.Kind == raft.EntryCommand || e.Kind == raft.EntrySession) {
				if err := r.opts.Typed.CheckReplay(cmd); err != nil {
					dropped = fmt.Errorf("entry %d: %w", e.Index, err)
				}
			}
		}
		end := entries[len(entries)-1].ID()
		if end == last {
			return dropped
		}
		if end.Index >= last.Index {
			return nil
		}
		from = end.Index + 1
	}
}

// hasReachedNewestSnapshot returns false while the member replays its log in place of a snapshot that has only metadata.
func (r *Replica) hasReachedNewestSnapshot() bool {
	newest, _ := r.stores.Snapshots.Newest()
	return r.applied.Load() >= newest.Last.Index
}
