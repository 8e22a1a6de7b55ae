package mistakes

import (
	"slices"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/internal/sim/checkers"
	"github.com/jraft-go/jraft/raft"
)

const countsOnce = "I74 a moved member counts once"

// RunMoved simulates an operator who moves a member by cloning its disk to a new machine, and later also starts the
// original machine. The network is then partitioned with one copy on each side. If both copies could vote, both sides
// would have a majority.
func RunMoved(env Env) map[string]int {
	w, conf := newGroupOfMany(env)
	// Put the current addresses in the startup options, so that peers keep trying a member's old address after it has
	// moved.
	w.peers = slices.Clone(conf.Voters)
	all := w.shuffled(conf.Voters)
	for _, m := range all {
		m.restart()
	}
	w.awaitWhole(0)
	image, left, right := all[0], all[1:len(all)/2+1], all[len(all)/2+1:]
	asLearner := w.draw.Chance(0.25)
	if asLearner {
		w.count("a learner moves")
		w.mustChange(message.Edit{Kind: message.EditDemote, Peers: []raft.Peer{image.Peer}})
	}
	image.stop()
	original := &machine{w: w, Peer: image.Peer, disk: image.disk, mode: image.mode, answered: image.answered}
	original.disk.entries = slices.Clone(image.disk.entries)
	image.Addr = w.newAddr()

	down := !asLearner && w.draw.Chance(0.5)
	if !down {
		image.start()
	}
	w.mustChange(message.Edit{Kind: message.EditAddr, Peers: []raft.Peer{image.Peer}})
	if down {
		w.count("a member moves while it is down")
		w.pass(10 * election)
		// Stop enough voters that a quorum needs the member whose address has changed.
		stopAll(left)
		image.start()
		w.awaitCommit()
	}
	w.storm(4)
	w.calm()
	if asLearner {
		w.mustChange(message.Edit{Kind: message.EditPromote, Peers: []raft.Peer{image.Peer}})
	}
	// Record a gap in test coverage: a cloned member's original is restarted only after all voters know the clone's
	// address. Restarting it earlier is a known limitation.
	w.Excuse(checkers.EarlyCopy, true)
	w.awaitWhole(0)
	w.pass(2 * election)
	w.awaitWhole(0)

	original.index, original.side = len(w.machines), 1
	w.machines = append(w.machines, original)
	for _, m := range right {
		m.side = 1
	}
	original.start()
	w.pass(3 * election)
	for range 12 {
		w.pass(election)
		l := w.leader(0)
		w.check(l == nil || l.side == 0, countsOnce, "the copy at the old address elects a leader")
	}
	original.gone = true
	original.stop()
	w.calm()
	w.awaitWhole(0)
	return w.counts
}
