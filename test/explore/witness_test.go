package explore

import (
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// This file has the worlds with a witness. They need no check of their own: liveness demands that
// any majority serves, and one with the witness can't if that has dropped an entry too early.

// witness returns a peer as a configuration lists a witness.
func witness(id raft.PeerID) raft.Peer {
	p := peer(id)
	p.Priority = raft.Witness
	return p
}

// asKept returns a snapshot as this member keeps it.
func (m *machine) asKept(s raft.SnapshotMeta) raft.SnapshotMeta {
	if s.Mark && !m.options.witness {
		panic("a full member is sent the snapshot of a witness")
	}
	s.Mark = m.options.witness
	return s
}

// runWithCutLink lets all members run while a and b reach only the witness, and returns what is wrong unless all of
// them apply a new command.
func runWithCutLink(members []*state) (fault string) {
	n := connect(members)
	n[0].cutFrom, n[1].cutFrom = n[1].id, n[0].id
	return n.run()
}

var (
	replaceBByD = change("X replaces b by d",
		edit(message.EditAdd, "d"), edit(message.EditRemove, "b"))
	replaceWitness = change("X replaces the witness by d",
		message.Edit{Kind: message.EditAdd, Peers: []raft.Peer{witness("d")}},
		edit(message.EditRemove, "c"))
)

var (
	witnessLeads = goal{"the witness leads", func(m *state) bool {
		return m.options.witness && m.leads()
	}}
	witnessKeeps = goal{"the witness keeps what its snapshot covers", func(m *state) bool {
		return m.options.witness && m.First <= m.Snapshot.Last.Index
	}}
	witnessDrops = goal{"the witness drops entries", func(m *state) bool {
		return m.options.witness && m.First > 1
	}}
)

// witnessAhead: a command is committed that b lacks.
const witnessAhead = founded + "a takes a command; a talks to c;"

var smallWitnessWorlds = []*world{
	{name: "witness", members: 3, witnesses: "c", terms: 3,
		prefix: witnessAhead + "c takes a snapshot; b times out; b asks c;",
		steps:  times{campaign: 1, loseMessage: 1},
		only:   takers{campaign: "c"},
		goals:  []goal{witnessKeeps, witnessDrops, witnessLeads, servesInTerm(3)}},
	{name: "witness_cut_link", members: 3, witnesses: "c", cutLink: true, terms: 2, prefix: witnessAhead,
		steps: times{takeSnapshot: 1, campaign: 1, loseMessage: 0},
		only:  takers{takeSnapshot: "c", campaign: "ab"},
		goals: []goal{witnessKeeps, witnessDrops, servesInTerm(2)}},
	{name: "witness_replaced", members: 4, witnesses: "cd", terms: 1,
		prefix: witnessAhead + "a takes a snapshot;",
		steps:  times{replaceWitness: 1, command: 1, takeSnapshot: 1, loseMessage: 0},
		only:   takers{takeSnapshot: "a"},
		goals:  []goal{witnessDrops, changeEnds}},
	{name: "witness_mistaken", members: 4, witnesses: "cd", prefix: founded, terms: 1,
		steps: times{replaceBByD: 1, command: 1, loseMessage: 1}},
	{name: "witness_lost_state", members: 3, witnesses: "c", noRelay: true, terms: 2,
		prefix: witnessAhead + "a takes a snapshot; the newest snapshot of a is damaged;",
		steps:  times{takeSnapshot: 1, timeOut: 1, campaign: 1, loseMessage: 0},
		only:   takers{timeOut: "b", campaign: "a"},
		goals:  []goal{standsIn, witnessKeeps}},
}

var largeWitnessWorlds = []*world{
	{name: "witness", members: 3, witnesses: "c", prefix: founded, terms: 3,
		steps: times{command: 1, takeSnapshot: 2, timeOut: 1, campaign: 1, loseMessage: 0},
		only:  takers{takeSnapshot: "ac", timeOut: "b"},
		goals: []goal{witnessKeeps, witnessDrops, servesInTerm(3)}},
	{name: "witness_disks", members: 3, witnesses: "c", prefix: witnessAhead, terms: 2,
		steps: times{command: 1, takeSnapshot: 1, hangDisk: 1, restart: 1, wipe: 1, campaign: 0,
			loseMessage: 0},
		only:  takers{hangDisk: "c", restart: "c"},
		goals: []goal{witnessKeeps, witnessDrops}},
	{name: "witness_changes", members: 4, witnesses: "c", prefix: witnessAhead, terms: 2,
		steps: times{replaceBByD: 1, takeSnapshot: 1, campaign: 1, loseMessage: 0},
		only:  takers{takeSnapshot: "ac"},
		goals: []goal{changeEnds, witnessDrops, dLeads}},
}
