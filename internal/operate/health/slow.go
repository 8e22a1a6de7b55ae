package health

// Slow is the kind of the finding that a member's machine is much slower than another voter's. It is only a warning, because the
// member still counts toward a majority.
const Slow = "slow"

func (j *judge) judgeSpeeds() {
	for _, m := range j.Seen.Slow {
		j.warn(m.ID, Slow, "%s. Check that machine", m.What)
	}
}
