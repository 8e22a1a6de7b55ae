package rafttest

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/raft"
)

// journal reconstructs the committed log from the entries that the members' state machines apply. It combines all
// members, because a member that installs a snapshot never sees the entries that the snapshot covers.
type journal struct {
	mu     sync.Mutex
	events map[raft.Index]event
	// mismatch describes the first difference between members. It is empty if there is none.
	mismatch string
	// sessions contains the IDs of the log entries that belong to a client session.
	sessions map[raft.LogID]bool
	// backup is true once the group has restored a backup. From then on, replaying the log no longer reproduces the
	// members' state.
	backup bool
	// upgraded is true once members have run different releases of a typed application. release is the latest one.
	upgraded bool
	release  any
	restores restores
	// applications counts how often any member has applied a command.
	applications atomic.Int64
}

// event is a committed command or configuration entry.
type event struct {
	raft.Entry
	configuration raft.Configuration
	// by is the first member that applied the entry.
	by raft.PeerID
	// result is the command's result, as text, on the first member that applied it.
	result string
	// reply is that result as it was returned, and machine is the state machine that returned it. They are set only for
	// package typed, to compare the result with that of another release.
	reply   any
	machine typedMachine
	// restored is true if a member restored a snapshot that ends at this entry. A replay of the log takes and restores
	// a snapshot here too.
	restored bool
	// inSession is true if the command was applied in a client session.
	inSession bool
}

// applied records the result of a command, and compares it with the result of the first member that applied it.
func (j *journal) applied(id raft.PeerID, m fsm.StateMachine, e raft.Entry, result any) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.applications.Add(1)
	t, typed := m.(typedMachine)
	if typed {
		j.upgraded = j.upgraded || (j.release != nil && j.release != t.TypedRelease())
		j.release = t.TypedRelease()
	}
	first, known := j.events[e.Index]
	if !known {
		e.Data = slices.Clone(e.Data)
		first = event{Entry: e, by: id, result: resultText(m, e.Data, result)}
		if typed {
			first.reply, first.machine = result, t
		}
		j.add(first)
		return
	}
	switch {
	case j.mismatch != "":
	case !bytes.Equal(first.Data, e.Data):
		j.mismatch = fmt.Sprintf("entry %d is %s on %s, and %s on %s: unless the test has called "+
			"ResetPeers, that is a bug of the library, please report it",
			e.Index, short(first.Data), first.by, short(e.Data), id)
	default:
		j.mismatch = first.compare(id, m, result)
	}
}

// compare checks a member's result for this command against the result on the first member that applied it. It returns
// a description of the difference, or "" if they are equal.
func (e *event) compare(id raft.PeerID, m fsm.StateMachine, result any) string {
	got := resultText(m, e.Data, result)
	if e.result == got || e.agreesAcrossReleases(m, result) {
		return ""
	}
	again := ""
	if e.by == id {
		again = " when it was applied again after a restart"
	}
	return fmt.Sprintf("the result of entry %d (%s) was %s on %s, and %s on %s%s", e.Index,
		commandText(m, e.Data), brief(e.result), e.by, brief(got), id, again)
}

// written is called for each write to a member's log. It records which entries belong to a client session, because that
// is no longer visible when they reach the state machine.
func (j *journal) written(batch []logmanager.Write) {
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, w := range batch {
		for i := range w.Entries {
			if e := &w.Entries[i]; e.Kind == raft.EntrySession {
				j.sessions[e.ID()] = true
			}
		}
	}
}

// commands returns the data of all commands, in the order of the log.
func (j *journal) commands() (all [][]byte) {
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, e := range j.log() {
		if e.Kind == raft.EntryCommand {
			all = append(all, e.Data)
		}
	}
	return all
}

// restored records that a member has restored a snapshot or a backup.
func (j *journal) restored(meta raft.SnapshotMeta, isBackup bool) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.restores.add(meta.Last.Index, meta.Time)
	j.backup = j.backup || isBackup
}

func (j *journal) configured(c raft.Configuration) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if _, known := j.events[c.Index]; !known {
		e := raft.Entry{Index: c.Index, Kind: raft.EntryConfiguration}
		j.add(event{Entry: e, configuration: c})
	}
}

func (j *journal) add(e event) {
	if j.events == nil {
		j.events = map[raft.Index]event{}
	}
	j.events[e.Index] = e
}

// log returns all applied commands and configurations in log order. The term and time of a configuration entry are
// unknown, so they are copied from the preceding command.
func (j *journal) log() (all []event) {
	var latest raft.Entry
	for _, i := range slices.Sorted(maps.Keys(j.events)) {
		e := j.events[i]
		if e.Kind == raft.EntryCommand {
			latest, e.inSession = e.Entry, j.sessions[e.ID()]
		}
		e.Term, e.Time = latest.Term, latest.Time
		all = append(all, e)
	}
	return all
}
