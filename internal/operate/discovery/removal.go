package discovery

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/jraft-go/jraft/raft"
)

// A machine that has been a member stays out once it is removed, unless the autopilot took it for
// dead. So an operator's decision needs no record, and can't be lost. The exception has one: the
// leader saves a [Departure] before it removes a member. Each follower exchanges cards with the
// leader once per configuration, and both keep the departures of both. If those are lost all the
// same, a machine stays out that could have returned.

// A member may also ask to be removed, in a card to the leader in each round. That is recorded like
// a death, so the machine may return when it runs again.

// Leave has the member ask for its removal from now on. It never applies again.
func (a *Agent) Leave() { a.leaving = true }

// Leaves reports whether a member has lately asked to be removed.
func (a *Agent) Leaves(id raft.PeerID) bool {
	_, asked := a.leaveRequests[id]
	return asked || id == a.o.Self.ID && a.leaving
}

// noteLeaving believes only a member at its listed address, and not a copy of it elsewhere.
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

// Departure says that the autopilot took a member of the configuration at Index for dead.
type Departure struct {
	ID    raft.PeerID `json:"id"`
	Index raft.Index  `json:"index"`
}

// maxDepartures bounds a record. The oldest are forgotten.
const maxDepartures = 128

// NoteDead must succeed before a leader removes members of the configuration at an index.
func (a *Agent) NoteDead(dead []raft.Peer, index raft.Index) error {
	var list []Departure
	for _, p := range dead {
		list = append(list, Departure{p.ID, index})
	}
	return a.saveMembership(list, 0)
}

// saveMembership adds to the record departures, and a configuration that lists this machine.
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

// departuresOf returns those of a card, if its indexes are of this machine's log.
func (a *Agent) departuresOf(c *Card) []Departure {
	if c.Life != a.record.Life {
		return nil
	}
	return c.Dead
}

// listing returns the index of the configuration if this member leads, and knows for sure that it
// lists a peer; otherwise 0.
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

// ownListing returns an index for the record's Joined that needs no leader's reply, or 0. A member
// that finds its removal in its log has been listed, even if no reply has said so yet.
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
