package rafttest

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/raft"
)

// journal is the committed log, as the state machines of all members have seen it. Members that
// restart or lag behind see entries later, or never if they are part of a snapshot.
type journal struct {
	mu       sync.Mutex
	events   map[raft.Index]event
	mismatch string              // the first difference between members; empty: none
	sessions map[raft.LogID]bool // the entries of sessions that any member has written
	backup   bool                // one was restored: the state does not follow from the events
}

// event is a command, or a configuration.
type event struct {
	raft.Entry
	configuration raft.Configuration
	by            raft.PeerID // the first member that applied it
	result        string      // what it returned, see text
	restored      bool        // a member has restored a snapshot that ends with it
	inSession     bool        // it is a command of a session
}

// applied notes the result of a command, and compares it with that of other members.
func (j *journal) applied(id raft.PeerID, m fsm.StateMachine, e raft.Entry, result any) {
	got := resultText(m, e.Data, result)
	j.mu.Lock()
	defer j.mu.Unlock()
	first, known := j.events[e.Index]
	if !known {
		e.Data = slices.Clone(e.Data)
		j.add(event{Entry: e, by: id, result: got})
		return
	}
	switch {
	case j.mismatch != "":
	case !bytes.Equal(first.Data, e.Data):
		j.mismatch = fmt.Sprintf("entry %d is %s on %s, and %s on %s: unless the test has called "+
			"ResetPeers, that is a bug of the library, please report it",
			e.Index, short(first.Data), first.by, short(e.Data), id)
	default:
		j.mismatch = first.compare(id, m, got)
	}
}

// compare says how another result of the event differs, or returns "".
func (e *event) compare(id raft.PeerID, m fsm.StateMachine, got string) string {
	if e.result == got {
		return ""
	}
	again := ""
	if e.by == id {
		again = " when it was applied again after a restart"
	}
	return fmt.Sprintf("the result of entry %d (%s) was %s on %s, and %s on %s%s", e.Index,
		commandText(m, e.Data), brief(e.result), e.by, brief(got), id, again)
}

// written notes which entries belong to sessions. A state machine can't tell.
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

// replaced notes that a backup was restored.
func (j *journal) replaced() {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.backup = true
}

// configured notes a configuration.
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

// log returns everything in the order of the log. A configuration gets the term and the time of the
// command before it.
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
