package raft

import "fmt"

// Incarnation pairs a voter with the random number that identifies its data directory. It protects the group from a
// voter that has lost its data.
//
// A voter may restart with an empty directory, because its disk was replaced or a volume was not mounted. It has
// forgotten its votes and acknowledgements, so trusting it could elect two leaders or lose committed entries. Therefore
// every vote and acknowledgement carries the directory's number, and counts only if the configuration records that
// number. The leader records a new number only after it has replicated its log to the voter.
//
// A voter that changes its address may leave a copy of its directory behind. To invalidate the copy, the voter switches
// to a new number whose high 32 bits are the low 32 bits of the old one. Such a number is also accepted while the
// configuration still records the old one.
//
// A group's initial configuration has no numbers; the first leader records them. As a substitute, the first election
// waits for all voters, in case one of them has data of an earlier group. After four election timeouts a majority is
// enough, unless a voter has refused.
type Incarnation struct {
	ID     PeerID
	Number uint64
}

// Founded reports whether the group has had a leader. The first leader records the IDs of the voters' data directories
// in c.Incarnations, which is empty until then.
func (c *Configuration) Founded() bool { return len(c.Incarnations) > 0 }

// Incarnation returns the recorded ID of the voter's data directory, or 0 if there is none.
func (c *Configuration) Incarnation(id PeerID) uint64 {
	for i := range c.Incarnations {
		if c.Incarnations[i].ID == id {
			return c.Incarnations[i].Number
		}
	}
	return 0
}

// Counts reports whether a vote counts towards a quorum, given the ID of the data directory that the voter is running
// on. A voter whose disk was replaced has an unknown ID, and does not count; see [Incarnation].
func (c *Configuration) Counts(id PeerID, incarnation uint64) bool {
	listed := c.Incarnation(id)
	return !c.Founded() || (listed != 0 && incarnation != 0 &&
		(incarnation == listed || uint32(incarnation>>32) == uint32(listed)))
}

// withoutVote returns the voters whose votes don't count yet, because the leader has not recorded the IDs of their data
// directories.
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
