package discovery

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/jraft-go/jraft/raft"
)

// A removed member may rejoin only if there is a [Departure] record for it. The leader saves that record before the
// autopilot removes a dead member. A removal by an operator leaves no record, so it is permanent.
//
// After each membership change, every follower merges its departure records with the leader's. Losing the records is
// safe: at worst, a machine that could have rejoined stays out.

// A member can request its own removal, in its discovery requests to the leader. The leader then saves a [Departure]
// record, which lets the machine rejoin when it is started again.

// Leave makes the member request its removal from now on. It stops applying for membership.
func (a *Agent) Leave() { a.leaving = true }

// Leaves reports whether a member has lately asked to be removed.
func (a *Agent) Leaves(id raft.PeerID) bool {
	_, asked := a.leaveRequests[id]
	return asked || id == a.o.Self.ID && a.leaving
}

// noteLeaving records whether the sender of c asks to be removed. It ignores a sender that is not at the member's
// configured address, which might be running on a copy of the member's data directory.
func (a *Agent) noteLeaving(c *Card) {
	switch {
	case !a.listed(c.Peer()):
	case !c.Leaving:
		delete(a.leaveRequests, c.ID)
	case a.leaveRequests == nil:
		a.leaveRequests = map[raft.PeerID]int{c.ID: a.round}
	default:
		a.leaveRequests[c.ID] = a.round
	}
}

// Departure records that the autopilot removed a dead or leaving member from the configuration at Index.
type Departure struct {
	ID    raft.PeerID `json:"id"`
	Index raft.Index  `json:"index"`
}

// maxDepartures limits how many removed members a machine remembers in Record.Dead. The oldest are dropped.
const maxDepartures = 128

// NoteDead durably records that the autopilot is about to remove these members from the configuration at index. The
// record lets them rejoin later, so NoteDead must succeed before the leader removes them.
func (a *Agent) NoteDead(dead []raft.Peer, index raft.Index) error {
	var list []Departure
	for _, p := range dead {
		list = append(list, Departure{p.ID, index})
	}
	return a.saveMembership(list, 0)
}

// saveMembership merges the removed members in dead into Record.Dead, and raises Record.Joined to at least joined. It
// writes the record to disk if it has changed.
func (a *Agent) saveMembership(dead []Departure, joined raft.Index) error {
	r := a.record
	r.Joined, r.Dead = max(r.Joined, joined), nil
	all := slices.Concat(a.record.Dead, dead)
	slices.SortFunc(all, func(x, y Departure) int {
		return cmp.Or(cmp.Compare(y.Index, x.Index), cmp.Compare(x.ID, y.ID))
	})
	for _, d := range all {
		newer := func(e Departure) bool { return e.ID == d.ID }
		if len(r.Dead) < maxDepartures && !slices.ContainsFunc(r.Dead, newer) {
			r.Dead = append(r.Dead, d)
		}
	}
	if r.Joined == a.record.Joined && slices.Equal(r.Dead, a.record.Dead) {
		return nil
	}
	return a.save(r)
}

// departuresOf returns the member removals that the sender of c has recorded. It returns nil if the sender may belong
// to a different group of the same name, whose log indexes mean nothing here.
func (a *Agent) departuresOf(c *Card) []Departure {
	if c.Life != a.record.Life {
		return nil
	}
	return c.Dead
}

// listing returns the index of the current configuration, as proof that id is a member. It returns 0 unless the local
// member is the leader, and its configuration contains id, is committed, and is not joint.
func (a *Agent) listing(id raft.PeerID) raft.Index {
	if !a.leads() {
		return 0
	}
	conf := &a.member.Configuration
	if _, member := conf.Peer(id); !member || conf.Joint() || conf.Index > a.member.Commit {
		return 0
	}
	return conf.Index
}

// ownListing returns the index of a committed configuration that contains this member, or 0 if it can't tell without
// asking a leader. A member whose log contains its own removal must have been a member at some point, so it gets the
// lowest index, 1.
func (a *Agent) ownListing() raft.Index {
	if _, member := a.member.Configuration.Peer(a.o.Self.ID); !member && a.member.Removed {
		return 1
	}
	return a.listing(a.o.Self.ID)
}

// staysOut reports whether the sender of c is a removed member that may not rejoin. Only the leader decides that, so it
// returns false on other members.
func (a *Agent) staysOut(c *Card) bool {
	if !a.leads() || c.Joined == 0 {
		return false
	}
	_, member := a.member.Configuration.Peer(c.ID)
	return !member && !slices.ContainsFunc(a.record.Dead, func(d Departure) bool {
		return d.ID == c.ID && d.Index >= c.Joined
	})
}

func checkDepartures(list []Departure) (err error) {
	if len(list) > maxDepartures {
		return fmt.Errorf("%d departures, the limit is %d", len(list), maxDepartures)
	}
	for _, d := range list {
		err = errors.Join(err, d.ID.Validate())
	}
	return err
}
