package raft

import "fmt"

// Incarnation identifies the data directory whose votes count for a voter.
//
// A voter may come back with an empty directory, because its disk was replaced or a volume was not mounted. It has
// forgotten its votes and acknowledgements, so counting new ones could elect two leaders or lose committed entries.
// Therefore a directory gets a random number at its first use, and every vote and acknowledgement carries it. The
// configuration records the numbers that count. The leader replicates its log to a voter with a new directory, and then
// records the new number.
//
// A voter whose address has changed switches to a successor of its number, so that a copy of its directory at the old
// address stops counting. The high 32 bits of a successor are the low 32 bits of its predecessor. A successor also
// counts in a configuration that still records the predecessor.
//
// The initial configuration of a group records no numbers, because the voters don't know each other's yet. So the first
// election waits for all voters, because one of them may have data of an earlier group. After four election timeouts a
// majority is enough, unless a voter has refused. The first leader records the numbers.
type Incarnation struct {
	ID     PeerID
	Number uint64
}

// Founded reports whether the configuration records incarnations, which means that the group has had a leader.
func (c *Configuration) Founded() bool { return len(c.Incarnations) > 0 }

// Incarnation returns the incarnation that is recorded for the voter, or 0 if there is none.
func (c *Configuration) Incarnation(id PeerID) uint64 {
	for i := range c.Incarnations {
		if c.Incarnations[i].ID == id {
			return c.Incarnations[i].Number
		}
	}
	return 0
}

// Counts reports whether the voter's vote counts if its data directory has the given incarnation.
func (c *Configuration) Counts(id PeerID, incarnation uint64) bool {
	listed := c.Incarnation(id)
	return !c.Founded() || listed != 0 && incarnation != 0 &&
		(incarnation == listed || uint32(incarnation>>32) == uint32(listed))
}

// withoutVote returns the voters whose votes don't count, because no incarnation is recorded for them.
func (c *Configuration) withoutVote() (list []Peer) {
	if !c.Founded() {
		return nil
	}
	for _, p := range c.Members() {
		if c.IsVoter(p.ID) && c.Incarnation(p.ID) == 0 {
			list = append(list, p)
		}
	}
	return list
}

func (c *Configuration) validIncarnations() (errs []error) {
	for i, n := range c.Incarnations {
		earlier := Configuration{Incarnations: c.Incarnations[:i]}
		if !c.IsVoter(n.ID) || n.Number == 0 || earlier.Incarnation(n.ID) != 0 {
			errs = append(errs, fmt.Errorf("raft: incarnation %d of %.80q is repeated, zero, or of "+
				"a non-voter", n.Number, string(n.ID)))
		}
	}
	return errs
}
