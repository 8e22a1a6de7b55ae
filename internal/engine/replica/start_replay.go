package replica

import (
	"fmt"
	"slices"

	"github.com/jraft-go/jraft/internal/engine/storage"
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
	if r.opts.Typed == nil || r.opts.Witness || !isInLog || r.isSoleVoter(&log, state.Damaged.Configuration) {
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

// isSoleVoter reports whether this member is the only voter of its latest configuration, which is c unless the log has a later one.
func (r *Replica) isSoleVoter(log *logmanager.Stored, c raft.Configuration) bool {
	if n := len(log.Configurations); n > 0 && log.Configurations[n-1].Index > c.Index {
		e := &log.Configurations[n-1]
		c, _ = raft.DecodeConfiguration(e.Index, e.Data) // the core reports a configuration that can't be decoded
	}
	return len(c.Voters) == 1 && !c.Joint() && c.Voters[0].ID == r.opts.ID
}

// findDroppedCommand returns an error about the first entry in the given range that the program can't apply. It returns nil
// if the log can't be read, which the replay then reports, or if the log has another entry in place of last.
func (r *Replica) findDroppedCommand(from raft.Index, last raft.LogID) (dropped error) {
	for {
		entries, err := r.stores.ReadEntries(from, last.Index, storage.MaxReadBytes)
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

// deleteStatesAfterReplay deletes the unused states on disk once the member has applied the entry last, with which its
// unusable snapshot ends. If the replay fails before that entry, one of those states may be the last usable copy.
func (r *Replica) deleteStatesAfterReplay(applied *member.Applied, last raft.Index) {
	if applied.Load() >= last {
		r.stores.DeleteUnusedStates()
		return
	}
	// Add fails only for a member that has ended.
	_ = applied.Add(&member.Read{Caller: replayWaiter{r}, Until: last})
}

// replayWaiter is the [member.Reader] of [Replica.deleteStatesAfterReplay].
type replayWaiter struct{ replica *Replica }

func (replayWaiter) Abandoned() bool { return false }

func (w replayWaiter) Ready(err error) {
	if err == nil {
		w.replica.Go(w.replica.stores.DeleteUnusedStates)
	}
}
