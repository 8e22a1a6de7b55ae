package explore

import "github.com/jraft-go/jraft/raft"

// This file has the worlds in which the log skips to the index of a backup. The checks of safety see the skipped
// indexes as no-op entries, and liveness demands that any majority serves at each step.

// skipTo is the index of the backup.
const skipTo = 20

var skip = &step{name: "X is asked to skip", possible: leads, do: alone((*machine).requestSkip)}

// withGap returns the log with the entries of its gap, if it has one.
func (d disk) withGap() disk {
	for _, s := range []raft.SnapshotMeta{d.newest, d.damaged} {
		if s.Last.Index < d.base.Index && s.Configuration.SkipTo == d.base {
			return d.withNoopsAfter(s.Last)
		}
	}
	return d
}

// withUnexplainedGap is withGap for a member that has lost the snapshot of the marker.
func (d disk) withUnexplainedGap(h *history) disk {
	for _, k := range h.configurations {
		if k.SkipTo == d.base && d.base.Index > 0 {
			return d.withNoopsAfter(raft.LogID{Term: d.base.Term, Index: k.Index})
		}
	}
	return d
}

// withSkipped returns the log of a leader that has committed the configuration of a skip, and replaced it by a snapshot,
// within one step. The result continues the history with that configuration. Any other log is returned as it is.
func (d disk) withSkipped(h *history) disk {
	k := d.newest.Configuration
	if k.Index != h.last().Index+1 || (k.SkipTo.Index == 0 && !k.Joint()) {
		return d
	}
	e := raft.Entry{Term: d.base.Term, Index: k.Index, Kind: raft.EntryConfiguration, Data: raft.EncodeConfiguration(k)}
	d = d.withNoopsAfter(e.ID())
	d.base, d.entries = h.last(), append([]raft.Entry{e}, d.entries...)
	return d
}

func (d disk) withNoopsAfter(id raft.LogID) disk {
	var noops []raft.Entry
	for i := id.Index + 1; i <= d.base.Index; i++ {
		noops = append(noops, raft.Entry{Term: d.base.Term, Index: i, Kind: raft.EntryNoop})
	}
	d.base, d.entries = id, append(noops, d.entries...)
	return d
}

var (
	skipEnds = goal{"a skip ends", func(m *state) bool {
		return serving(m) && m.Committed > skipTo && !m.Configuration.Joint()
	}}
	gapIsInherited = goal{"another member commits the gap of a", func(m *state) bool {
		return serving(m) && m.id != "a" && m.disk.base == raft.LogID{Term: 1, Index: skipTo}
	}}
	gapIsRemoved = goal{"a removes its gap", func(m *state) bool {
		return m.id == "a" && m.Snapshot.Configuration.SkipTo.Term == 1 && m.Last.Index < skipTo
	}}
	skipIsJoint = goal{"a skip has a joint configuration", func(m *state) bool { return m.Configuration.Joint() }}
)

// askedToSkip: a has appended a request to skip.
const askedToSkip = founded + "a is asked to skip;"

var smallSkipWorlds = []*world{
	{name: "skip", members: 3, prefix: askedToSkip, terms: 2,
		steps: times{restart: 1, campaign: 1, loseMessage: 1},
		only:  takers{restart: "a", campaign: "b"},
		goals: []goal{skipEnds, gapIsInherited, gapIsRemoved}},
	{name: "skip_witness", members: 3, witnesses: "c", prefix: askedToSkip, terms: 1,
		steps: times{loseMessage: 1},
		goals: []goal{skipEnds}},
	{name: "skip_mixed", members: 3, forwardOnly: "bc", prefix: askedToSkip, terms: 2,
		steps: times{campaign: 1, loseMessage: 1},
		only:  takers{campaign: "b"},
		goals: []goal{skipEnds, skipIsJoint}},
}

var largeSkipWorlds = []*world{
	{name: "skip_twice", members: 3, prefix: askedToSkip, terms: 2,
		steps: times{skip: 1, campaign: 1, loseMessage: 1},
		only:  takers{skip: "b", campaign: "b"},
		goals: []goal{gapIsInherited, gapIsRemoved}},
	{name: "skip_disks", members: 3, prefix: askedToSkip, terms: 2,
		steps: times{hangDisk: 1, restart: 1, campaign: 1, loseMessage: 1},
		only:  takers{hangDisk: "a", restart: "a", campaign: "b"},
		goals: []goal{gapIsInherited, gapIsRemoved}},
	{name: "skip_lost_marker", members: 3, prefix: askedToSkip, terms: 2,
		steps: times{loseSnapshot: 1, campaign: 1, loseMessage: 1},
		only:  takers{loseSnapshot: "a", campaign: "b"},
		goals: []goal{lacksState, gapIsInherited}},
	{name: "skip_damaged", members: 3, prefix: askedToSkip, terms: 2,
		steps: times{damageSnapshot: 1, campaign: 1, loseMessage: 1},
		only:  takers{damageSnapshot: "a", campaign: "b"},
		goals: []goal{lacksState, gapIsInherited}},
}
