package raft

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
)

// NeverLeader is the [Peer].Priority of a voter that should not become leader. It leads only if no
// other voter can be elected, and only until another one is up to date.
const NeverLeader = -1

// Witness is the [Peer].Priority of a voter that stores the log but has no state machine. With a witness on a small
// third machine, a group of two ordinary voters survives the loss of any one machine. A witness serves no client calls,
// and leads only until an ordinary voter is up to date. See node.Options.Witness.
//
// A group may have at most one voting witness, and then needs at least two ordinary voters. An existing member can't be
// converted to or from a witness. Releases without support for witnesses reject a configuration with this priority.
const Witness = -1000

const maxAddrBytes = 256

// MaxMembers is the limit of voters plus learners of a group. A configuration is one entry, which
// has to fit into one message. So the IDs and addresses may also take at most 63.5 KiB; see
// https://github.com/jraft-go/jraft/blob/main/docs/GUARANTEES.md#sizes-and-counts.
const MaxMembers = 1000

// Peer is a member of a group, or one that is to become a member.
type Peer struct {
	ID   PeerID
	Addr string // host:port, with an IPv6 address in brackets
	// Priority is the preference for leadership. Among the voters that can be elected, the one with the highest
	// priority normally leads. It gives way while its machine is much slower than another voter's, unless
	// node.Options.KeepSlowLeader is set, and while it can't serve, as with a full disk. The default, 0, expresses no
	// preference. See also [NeverLeader] and [Witness].
	Priority int
}

// Configuration lists the members of a group (§6).
type Configuration struct {
	Index    Index  // the index of the entry that contains the configuration
	Voters   []Peer // a majority of them elects leaders and commits entries
	Learners []Peer // replicate the log, but don't vote
	// Outgoing lists the old voters while the voters change (§6, joint consensus). In that phase a
	// majority of them has to agree, too.
	Outgoing []Peer
	// Origin is a checksum of the group's initial configuration, or 0 if that is unknown. All later configurations
	// repeat it, so that members that were started with different peers notice the mismatch.
	Origin uint32
	// Incarnations has the random ID of each voter's data directory. Votes with another ID don't count, because the
	// voter may have lost its data. See [Incarnation].
	Incarnations []Incarnation
	// Moved lists the members whose change of address is not complete. Such a member may have left a copy of its data
	// directory at the old address, which could vote too. To invalidate that copy, the member gives its own directory a
	// new ID ([Incarnation]), and then leaves this list.
	Moved []PeerID
	// Unconfirmed lists the members whose addresses date from before the group was started at other addresses. The group may
	// be a copy, whose original still runs there, so members don't dial these addresses unless node.Options.Peers has them.
	// A member leaves the list when its address is changed, or when a member answers at its listed address.
	Unconfirmed []PeerID `json:",omitempty"`
	// Life is a random ID that the group gets when it is bootstrapped. A group that is bootstrapped again, or imported
	// from a backup, gets a different ID, and the members of the two groups reject each other. Life is 0 if the group
	// has had no leader yet, or if it speaks another library's protocol. The data of an early release may lack it too.
	Life uint64
	// Recovery identifies the entry with which an operator last replaced the members by force, after a loss of quorum
	// (see node.Node.ResetPeers). It is zero if that never happened. Members that were excluded then can be recognized
	// by their older value.
	Recovery LogID

	// Descriptions holds the versions and labels that members have reported. See [Configuration.Description].
	Descriptions []Description
	// Version is the version of the state machine that all members understand. It increases when all of them run a
	// later version, and never decreases. See node.Options.Version.
	Version uint32
	// Verification says whether the states of the members were equal when they were last compared.
	Verification Verification
	// Schemas lists, for each version of the application that members run, the commands that it can decode. The oldest
	// version comes first.
	Schemas []Schema

	// SkipTo is zero, except in the entry with which a leader announces that its log skips ahead to the index of a backup.
	// The entries after this one and up to SkipTo are then no-ops that are not stored, unless a later leader replaces them.
	SkipTo LogID `json:",omitzero"`
}

// Joint reports whether the voters are being changed (§6): decisions need a majority of the old
// voters and a majority of the new ones.
func (c Configuration) Joint() bool { return len(c.Outgoing) > 0 }

// IsVoter reports whether the peer is a voter, or an outgoing one.
func (c Configuration) IsVoter(id PeerID) bool {
	return hasPeer(c.Voters, id) || hasPeer(c.Outgoing, id)
}

// IsLearner reports whether the peer is a learner.
func (c Configuration) IsLearner(id PeerID) bool { return hasPeer(c.Learners, id) }

// IsWitness reports whether the peer is a member with the priority [Witness].
func (c Configuration) IsWitness(id PeerID) bool {
	p, _ := c.Peer(id)
	return p.Priority == Witness
}

// Peer returns the voter, learner or outgoing voter with that id.
func (c Configuration) Peer(id PeerID) (Peer, bool) {
	for _, list := range [...][]Peer{c.Voters, c.Learners, c.Outgoing} {
		for _, p := range list {
			if p.ID == id {
				return p, true
			}
		}
	}
	return Peer{}, false
}

// Members returns all peers, each once: voters, learners, then outgoing voters.
func (c Configuration) Members() []Peer {
	all := make([]Peer, 0, len(c.Voters)+len(c.Learners)+len(c.Outgoing))
	for _, list := range [...][]Peer{c.Voters, c.Learners, c.Outgoing} {
		for _, p := range list {
			if !hasPeer(all, p.ID) {
				all = append(all, p)
			}
		}
	}
	return all
}

// Clone returns a deep copy.
func (c *Configuration) Clone() Configuration {
	return Configuration{
		c.Index, slices.Clone(c.Voters), slices.Clone(c.Learners), slices.Clone(c.Outgoing), c.Origin,
		slices.Clone(c.Incarnations), slices.Clone(c.Moved), slices.Clone(c.Unconfirmed), c.Life, c.Recovery,
		cloneDescriptions(c.Descriptions), c.Version, c.Verification.clone(), cloneSchemas(c.Schemas), c.SkipTo,
	}
}

// String returns one line for logs, such as
//
//	index 17: voters [a=10.0.0.1:70 b=10.0.0.2:70 (priority 5)] learners [c=10.0.0.3:70]
//
// Two more lists may follow. "outgoing" has the old voters of a joint configuration. "without a vote" has the voters
// whose votes don't count yet, because their data directory is new; see [Incarnation].
func (c Configuration) String() string {
	var b strings.Builder
	if c.Index != 0 {
		fmt.Fprintf(&b, "index %d: ", c.Index)
	}
	writePeers(&b, "voters", c.Voters)
	for _, list := range [...]struct {
		name  string
		peers []Peer
	}{{" learners", c.Learners}, {" outgoing", c.Outgoing}, {" without a vote", c.withoutVote()}} {
		if len(list.peers) > 0 {
			writePeers(&b, list.name, list.peers)
		}
	}
	return b.String()
}

func writePeers(b *strings.Builder, name string, list []Peer) {
	b.WriteString(name + " [")
	for i, p := range list {
		if i > 0 {
			b.WriteByte(' ')
		}
		b.WriteString(string(p.ID) + "=" + p.Addr)
		switch {
		case p.Priority == NeverLeader:
			b.WriteString(" (never leader)")
		case p.Priority == Witness:
			b.WriteString(" (witness)")
		case p.Priority != 0:
			fmt.Fprintf(b, " (priority %d)", p.Priority)
		}
	}
	b.WriteByte(']')
}

// Validate returns an error that lists every problem: invalid or repeated ids, invalid addresses or
// priorities, a peer that is both voter and learner, no voter that may lead, a witness without two
// full voters, or two witnesses. It rejects configurations with more than [MaxMembers] members
// without looking at them.
func (c *Configuration) Validate() error {
	if n := len(c.Voters) + len(c.Learners); n > MaxMembers || len(c.Outgoing) > MaxMembers {
		return fmt.Errorf("raft: configuration has %d members and %d outgoing voters, the limit is %d",
			n, len(c.Outgoing), MaxMembers)
	}
	var errs []error
	errs = append(errs, validPeers("voter", c.Voters)...)
	errs = append(errs, validPeers("learner", c.Learners)...)
	errs = append(errs, validPeers("outgoing voter", c.Outgoing)...)
	if len(c.Voters) == 0 {
		errs = append(errs, errors.New("raft: configuration has no voter"))
	}
	lead := false
	for _, p := range c.Voters {
		lead = lead || (p.Priority != NeverLeader && p.Priority != Witness)
		if hasPeer(c.Learners, p.ID) {
			errs = append(errs, fmt.Errorf("raft: peer %s is both voter and learner", p.ID))
		}
	}
	if !lead && len(c.Voters) > 0 {
		errs = append(errs, errors.New("raft: every voter has priority NeverLeader"))
	}
	errs = append(errs, validWitnesses(c.Voters), validWitnesses(c.Outgoing))
	for _, d := range c.Descriptions {
		errs = append(errs, d.validateStored())
	}
	v := &c.Verification
	named := slices.Concat(v.Agreed, v.Diverged, v.Disputed, c.Moved, c.Unconfirmed)
	for _, s := range c.Schemas {
		named = append(named, s.Members...)
	}
	for _, id := range named {
		errs = append(errs, id.Validate())
	}
	return errors.Join(append(errs, c.validIncarnations()...)...)
}

func validPeers(what string, list []Peer) (errs []error) {
	for i, p := range list {
		if err := p.ID.Validate(); err != nil {
			errs = append(errs, fmt.Errorf("%s %d: %w", what, i, err))
		}
		if hasPeer(list[:i], p.ID) {
			errs = append(errs, fmt.Errorf("raft: %s %s is listed twice", what, p.ID))
		}
		host, port, err := net.SplitHostPort(p.Addr)
		if err != nil || host == "" || port == "" || len(p.Addr) > maxAddrBytes {
			errs = append(errs, fmt.Errorf("raft: %s %s has address %q, need host:port of at most %d bytes",
				what, p.ID, p.Addr, maxAddrBytes))
		}
		if p.Priority < NeverLeader && p.Priority != Witness {
			errs = append(errs, fmt.Errorf("raft: %s %s has priority %d, need -1 or more",
				what, p.ID, p.Priority))
		}
	}
	return errs
}

func validWitnesses(voters []Peer) error {
	var ids []PeerID
	for _, p := range voters {
		if p.Priority == Witness {
			ids = append(ids, p.ID)
		}
	}
	switch {
	case len(ids) > 1:
		return fmt.Errorf("raft: the voters %s and %s are both witnesses, but only one may be: to "+
			"replace a witness, remove it in the same change", ids[0], ids[1])
	case len(ids) == 1 && len(voters) < 3:
		return fmt.Errorf("raft: the witness %s needs two full voters beside it: add one in the same "+
			"change, or leave the witness out", ids[0])
	}
	return nil
}

// SameMembers reports whether c and o have the same voters, learners and outgoing voters, in any order.
func (c *Configuration) SameMembers(o *Configuration) bool {
	return samePeers(c.Voters, o.Voters) && samePeers(c.Learners, o.Learners) &&
		samePeers(c.Outgoing, o.Outgoing)
}

func samePeers(a, b []Peer) bool {
	if len(a) != len(b) {
		return false
	}
	// Most calls compare a list with a copy of itself.
	if slices.Equal(a, b) {
		return true
	}
	byID := func(p, q Peer) int { return cmp.Compare(p.ID, q.ID) }
	return slices.Equal(slices.SortedFunc(slices.Values(a), byID), slices.SortedFunc(slices.Values(b), byID))
}

func hasPeer(list []Peer, id PeerID) bool {
	for i := range list {
		if list[i].ID == id {
			return true
		}
	}
	return false
}
