package checkers

import (
	"bytes"
	"cmp"
	"time"

	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// exactTrials names invariant I61: a leader that tries commands appends each with exactly the term, index, time and
// predecessors of a trial that the command has passed. It reports a failed trial only if there was one.
//
// The checker compares twice. Each entry that a leader appends must equal the newest verdict for its place, so a refused
// command is in no log. And each command that a state machine applies, on any member, must meet the state and the time
// that the leader's state machine saw in the trial. That also covers the applier's decisions about sessions.
//
// I21 and I60 check that a queued command gets one answer, and is committed at most once and in order.
const exactTrials = "I61 trials are exact"

// Trials records the trials of a run.
type Trials struct {
	// Passed and Refused count verdicts, and Appended counts the commands that have entered a log.
	Passed, Refused, Appended int
	// Behind counts the trials that had to run entries in flight, and Outdated those whose leader's log had grown.
	Behind, Outdated int

	// planned holds the entry that the newest trial has planned for each place.
	planned map[raft.LogID]raft.Entry
	// runs holds what the state machine saw in the newest trial that a command has passed at each place.
	runs map[raft.LogID]trialRun
	// failed says for the serial number of a command whether its newest trial has refused it.
	failed map[uint64]bool
}

type trialRun struct {
	state   uint64
	time    time.Time
	command []byte
}

// NewTrials returns an empty record of trials.
func NewTrials() *Trials {
	return &Trials{planned: map[raft.LogID]raft.Entry{}, runs: map[raft.LogID]trialRun{}, failed: map[uint64]bool{}}
}

// GaveVerdicts records the verdicts that the applier of m has given on a trial.
func (h *History) GaveVerdicts(m *Member, t *message.Trial, verdicts []message.Verdict) {
	x, at := h.Trials, t.After
	if len(t.InFlight) > 0 {
		x.Behind++
	}
	if m.Status.Last != t.After {
		x.Outdated++
	}
	for i, v := range verdicts {
		e := raft.Entry{Kind: cmp.Or(t.Commands[i].Kind, raft.EntryCommand), Time: t.Time, Data: t.Commands[i].Data}
		x.failed[Serial(&e)] = v.Err != nil
		if v.Err != nil {
			x.Refused++
			continue
		}
		x.Passed++
		at.Index++
		e.Data = v.Data
		x.planned[at] = e
	}
}

// PassedTrial records that a state machine has let e pass, on the state with the given hash.
func (h *History) PassedTrial(e *raft.Entry, state uint64) {
	h.Trials.runs[e.ID()] = trialRun{state, e.Time, e.Data}
}

// appendsAsTried checks the commands that a leader appends against the verdicts for their places.
func (h *History) appendsAsTried(s *step) {
	if h.Trials == nil {
		return
	}
	leads := func(st *core.Status, t raft.Term) bool { return st.Role == core.Leader && st.Term == t }
	for i := range s.out.Write.Entries {
		e := &s.out.Write.Entries[i]
		isCommand := e.Kind == raft.EntryCommand || e.Kind == raft.EntrySession
		if !isCommand || (!leads(&s.before, e.Term) && !leads(&s.after, e.Term)) {
			continue
		}
		want := h.Trials.planned[e.ID()]
		h.Check(e.Kind == want.Kind && bytes.Equal(e.Data, want.Data), exactTrials,
			"m%d appends a command at %v, and that command has not passed a trial at that place", s.m.Index, e.ID())
		h.Check(e.Time.Equal(want.Time), exactTrials,
			"m%d appends %v with the time %v, and has tried it with %v", s.m.Index, e.ID(), e.Time, want.Time)
		h.Trials.Appended++
	}
}

// RunsAsTried checks a command that the state machine of m is about to apply to the state with the given hash.
func (h *History) RunsAsTried(m *Member, e *raft.Entry, state uint64) {
	if h.Trials == nil {
		return
	}
	want := h.Trials.runs[e.ID()]
	h.Check(bytes.Equal(e.Data, want.command), exactTrials,
		"m%d applies a command at %v that no state machine has tried there", m.Index, e.ID())
	h.Check(state == want.state, exactTrials, "m%d applies %v to another state than that of its trial", m.Index, e.ID())
	h.Check(e.Time.Equal(want.time), exactTrials,
		"m%d applies %v at %v, and its trial was at %v", m.Index, e.ID(), e.Time, want.time)
}

// failedTrial reports whether the newest trial of o's command has refused it. The commands of sessions share the serial
// number 0, so any of them may have failed.
func (h *History) failedTrial(o *Op) bool {
	return h.Trials != nil && (o.Chunk || h.Trials.failed[o.Serial])
}
