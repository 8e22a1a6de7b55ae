package swarm

import "github.com/jraft-go/jraft/raft"

// Witnesses holds a run's random parameters for witnesses, which are voters without a state machine. The size limit of
// a witness's log is set separately, in Swarm.Limits.CatchUpBytes.
type Witnesses struct {
	Machines uint // bit mask of the machines that start as witnesses
	// Aimed is the probability that a membership change is a like-for-like replacement (a witness for a witness, or a
	// regular voter for a regular voter) instead of a random change.
	Aimed float64
	// Mistaken is the probability that the operator confuses a witness with a regular member, when adding a machine or
	// restarting it with an empty disk.
	Mistaken float64
}

// On reports whether any machine in this run starts as a witness.
func (x *Witnesses) On() bool { return x.Machines != 0 }

const witnessStream = 258

// HasWitnesses reports whether the simulation with this random seed should include witnesses. If so, call
// [Swarm.DrawWitnesses] to add them.
func HasWitnesses(seed uint64) bool { return NewStream(seed, witnessStream).Chance(0.19) }

// DrawWitnesses changes the run's parameters so that the group has two to four regular voters and a witness. The
// witness is either an initial voter, or a spare machine that may be added later.
func (w *Swarm) DrawWitnesses(seed uint64) {
	r, m := NewStream(seed, witnessStream+1), &w.Membership
	w.Members = [...]int{2, 2, 2, 2, 3, 4, 4}[r.Pick(7)]
	w.Witnesses = Witnesses{Machines: 1 << w.Members, Aimed: r.rate(0.2, 0.9)}
	if later := r.Chance(0.3); !later || !m.Changes {
		w.Members++
	}
	// Membership changes need unused machines to add: at least one witness and one regular member.
	if m.Changes {
		m.Spares = max(min(m.Spares, maxMachines-w.Members), 3)
		w.Witnesses.Machines |= 1 << (w.Members + m.Spares - 1)
	}
	if some, often := r.Chance(0.5), r.rate(0.05, 0.4); some {
		w.Witnesses.Mistaken = often
	}
	if quiet := (w.On == [Classes]bool{}); !quiet {
		lag, lose := r.Chance(0.5), r.Chance(0.3)
		w.On[Lag], w.On[LoseDisk] = w.On[Lag] || lag, w.On[LoseDisk] || lose
	}
	// Sometimes give the witness's log a small size limit, to test a full log. Such runs also need large commands,
	// because a log measures its size only in steps of 256 KiB.
	small, limit := r.Chance(0.3), r.Number(1<<10, 128<<10)
	if small {
		w.Limits.CatchUpBytes = int64(limit)
	}
	if small && w.LinkBytesPerSecond == 0 {
		w.MakeRoom(16 << 10)
		w.SegmentBytes = max(w.SegmentBytes, 32<<10)
	}
}

// Kind returns the raft.Peer.Priority for a new machine: the special value raft.Witness, which marks a peer as a
// witness, or 0 for a regular member.
func Kind(witness bool) int {
	if witness {
		return raft.Witness
	}
	return 0
}
