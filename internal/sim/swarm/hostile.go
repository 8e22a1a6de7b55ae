package swarm

import "time"

// Hostile configures a simulated attacker: a machine that has a valid certificate for the cluster, and sends forged
// messages. It is either a non-member or a learner, which may later be removed. It can't impersonate other members,
// because its certificate is bound to its own ID.
type Hostile struct {
	On bool
	// Learner makes the attacker start as a learner of the group, rather than as a non-member.
	Learner bool
	// Removed makes the operator remove the attacker from the group early in the run, if the attacker is a learner.
	Removed bool
	Gap     time.Duration // mean time between two forged messages
	Replays float64       // fraction of messages that replay a received message
}

func (w *Swarm) drawHostile(r *Stream) {
	quiet := w.On == [Classes]bool{}
	h := Hostile{
		On: r.Chance(0.25) && !quiet, Learner: r.Chance(0.6), Removed: r.Chance(0.6),
		Gap: r.Between(w.Heartbeat/4, 2*w.Election), Replays: r.rate(0.05, 0.5),
	}
	strict := r.Unit()
	w.Limits.StrictMembership = strict < 0.1 || (h.On && strict < 0.5)
	if !h.On {
		h = Hostile{}
	}
	w.Hostile, w.On[Forged] = h, h.On
}
