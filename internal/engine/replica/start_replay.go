package replica

import (
	"errors"
	"fmt"
	"slices"

	"github.com/jraft-go/jraft/internal/engine/storage"
	"github.com/jraft-go/jraft/internal/member"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/raft"
)

// A member that can't use its newest snapshot replays its log instead, if the log reaches back far enough. But a typed
// program may have dropped a command, or a check inside a command, once that snapshot had covered the command's entries.
// The member would stop at a dropped command, and would diverge without the check.

// hideUnreplayable returns the log as if it were compacted up to the unusable snapshot, if the program can't replay it.
// The member then lacks its state, and gets the leader's snapshot. The store keeps the entries, so another program can
// still replay them. A sole voter has no leader to ask, and gets an error.
func (r *Replica) hideUnreplayable(log logmanager.Stored, state *member.Recovered) (logmanager.Stored, error) {
	lost, from := r.lostSnapshot(state), max(state.Snapshot.Last.Index, state.Kept)+1
	isInLog := log.Base.Index < from && from <= lost.Index && lost.Index <= log.Last.Index
	if r.opts.Typed == nil || r.opts.Witness || !isInLog {
		return log, nil
	}
	err := r.findUnreplayable(configurationAt(&log, state, from), from, lost)
	if err == nil {
		return log, nil
	}
	if c := configurationAt(&log, state, log.Last.Index); len(c.Voters) == 1 && !c.Joint() && c.Voters[0].ID == r.opts.ID {
		return log, fmt.Errorf("raft: %w: the only voter can't use its newest snapshot, and this program can't replay the log "+
			"in its place; the log is intact: %w%s", raft.ErrFormat, err, r.stores.UnusedStateHint())
	}
	r.Logger.Warn("raft: this program can't replay the log in place of the newest snapshot, so the member waits for the "+
		"leader's snapshot; if no other member has the state, run a program that can", "error", err)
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
	return log, nil
}

// lostSnapshot returns the last entry of the newest snapshot that the member can't use. That may be a snapshot which the
// store does not list, because its manifest is damaged, or one of its files is missing or too short.
func (r *Replica) lostSnapshot(state *member.Recovered) raft.LogID {
	type damage interface {
		error
		SnapshotID() raft.LogID
	}
	lost := state.Damaged.Last
	if files, ok := r.stores.Snapshots.(interface{ Problems() []error }); ok {
		for _, problem := range files.Problems() {
			if d, ok := errors.AsType[damage](problem); ok && d.SnapshotID().Index > lost.Index {
				lost = d.SnapshotID()
			}
		}
	}
	return lost
}

// configurationAt returns the latest configuration up to the given index that the log or the snapshots have.
func configurationAt(log *logmanager.Stored, state *member.Recovered, index raft.Index) raft.Configuration {
	c := state.Snapshot.Configuration
	if newer := state.Damaged.Configuration; c.Index < newer.Index && newer.Index <= index {
		c = newer
	}
	for _, e := range slices.Backward(log.Configurations) {
		if c.Index < e.Index && e.Index <= index {
			c, _ = raft.DecodeConfiguration(e.Index, e.Data) // the core reports a configuration that can't be decoded
			break
		}
	}
	return c
}

// findUnreplayable returns an error about the first entry in the given range that the program must not replay. c is the
// configuration at the start of the range. It returns nil if the log can't be read, which the replay then reports, or if
// the log has another entry in place of last.
func (r *Replica) findUnreplayable(c raft.Configuration, from raft.Index, last raft.LogID) (found error) {
	for {
		entries, err := r.stores.ReadEntries(from, last.Index, storage.MaxReadBytes)
		if err != nil {
			return nil
		}
		for _, e := range entries {
			if e.Kind == raft.EntryConfiguration {
				c, _ = raft.DecodeConfiguration(e.Index, e.Data)
			}
			cmd := e.Data
			if e.Kind == raft.EntrySession {
				session, _ := message.DecodeSession(cmd) // the replay reports a damaged session
				cmd = session.Command
			}
			if found == nil && (e.Kind == raft.EntryCommand || e.Kind == raft.EntrySession) {
				if err := r.opts.Typed.CheckReplay(&c, cmd); err != nil {
					found = fmt.Errorf("entry %d: %w", e.Index, err)
				}
			}
		}
		end := entries[len(entries)-1].ID()
		if end == last {
			return found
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
