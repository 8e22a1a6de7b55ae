package discovery

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/jraft-go/jraft/raft"
)

// A removed member is not added again, unless the autopilot removed it as dead. A removal by an operator is therefore
// permanent without any record that could be lost. Before the autopilot removes a member, the leader saves a
// [Departure]. Each follower exchanges cards with the leader once per configuration, and both merge their departures.
// If the departures are lost anyway, a machine that could have returned stays out.

// A member may also ask to be removed, in the card that it sends to the leader in each round. That is recorded as a
// Departure too, so the machine may return when it runs again.

// Leave makes the member request its removal from now on. It stops applying for membership.
func (a *Agent) Leave() { a.leaving = true }

// Leaves reports whether a member has lately asked to be removed.
func (a *Agent) Leaves(id raft.PeerID) bool {
	_, asked := a.leaveRequests[id]
	return asked || id == a.o.Self.ID && a.leaving
}

// noteLeaving records a request for removal. It accepts one only from the member's listed address, not from a copy
// elsewhere.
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

// maxDepartures limits the departures in a record. The oldest are dropped.
const maxDepartures = 128

// NoteDead saves departures for members of the configuration at index. It must succeed before the leader removes them.
func (a *Agent) NoteDead(dead []raft.Peer, index raft.Index) error {
	var list []Departure
	for _, p := range dead {
		list = append(list, Departure{p.ID, index})
	}
	return a.saveMembership(list, 0)
}

// saveMembership merges departures into the record, raises its Joined index to joined, and saves it if it has changed.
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

// departuresOf returns the departures in c, or nil if c has another life ID, so that its indexes refer to another log.
func (a *Agent) departuresOf(c *Card) []Departure {
	if c.Life != a.record.Life {
		return nil
	}
	return c.Dead
}

// listing returns the index of the configuration if this member leads, and the configuration is committed, is not
// joint, and contains id. Otherwise it returns 0.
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

// ownListing returns the value for Record.Joined that the member can derive without a leader's reply, or 0. It returns
// 1 if the member's log contains its own removal, which proves that it was once a member.
func (a *Agent) ownListing() raft.Index {
	if _, member := a.member.Configuration.Peer(a.o.Self.ID); !member && a.member.Removed {
		return 1
	}
	return a.listing(a.o.Self.ID)
}

// staysOut reports whether this member leads, and will not add a caller again.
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
