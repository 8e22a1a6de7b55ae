package discovery

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/jraft-go/jraft/raft"
)

// A removed member may rejoin only if there is a [Departure] record for it. The leader saves that record before the
// autopilot removes a dead member, and sends it to its followers, so that the record outlives the leader. A removal by an
// operator leaves no record, so it is permanent.
//
// After each membership change, every follower also merges its records of departures and additions with the leader's.
// Losing the departures is safe: at worst, a machine that could have rejoined stays out.
//
// So a full disk delays no removal. A machine that can't save a departure keeps it in memory, passes it on like a saved one, and
// saves it once there is room.

// A member can ask the leader to remove it. The leader then saves a [Departure] record, which lets the machine rejoin
// after a restart.

// Leave makes this machine ask to be removed from the group, and stop asking to join.
func (a *Agent) Leave() { a.leaving = true }

// Left reports whether a leader has confirmed that this leaving machine was removed. A member that is unreachable
// during its removal can't learn that from its log, because the leader stops replicating to it.
//
// A machine that no leader has listed or contacted needs no confirmation. An empty log alone is not enough, because a
// member has none until it has copied the leader's snapshot.
func (a *Agent) Left() bool {
	m := a.member
	if m == nil {
		return false
	}
	// Compare the indexes, because a deposed leader may describe the group as it was before this machine joined.
	listedAt := max(m.Configuration.Index, a.record.Joined)
	return (listedAt == 0 && m.Leader.ID == "") || (a.omitted > 0 && a.omitted >= listedAt)
}

// omission returns this leader's commit index if the sender of c is leaving, and its removal is committed. Otherwise it
// returns 0.
func (a *Agent) omission(c *Card) raft.Index {
	if !c.Leaving || a.listing(a.o.Self.ID) == 0 || a.listing(c.ID) != 0 {
		return 0
	}
	return a.member.Commit
}

// ConfirmRemoval returns the reply to an unauthorized request, or false unless this machine leads and the sender is leaving.
// A removed machine may no longer be authorized, and without a log it has no other way to learn of its removal. The reply
// says nothing else about the group, and the agent learns nothing from c.
func (a *Agent) ConfirmRemoval(c *Card) (Card, bool) {
	if !c.Leaving || !a.leads() || a.record.otherGroup(&c.Record) {
		return Card{}, false
	}
	// Name the leader, so that the sender asks again if its removal is not committed yet.
	self := a.o.Self
	return Card{Record: Record{ID: self.ID}, Addr: self.Addr, Leader: self.Addr, Omits: a.omission(c)}, true
}

// Leaves reports whether a member has lately asked to be removed.
func (a *Agent) Leaves(id raft.PeerID) bool {
	_, asked := a.leaveRequests[id]
	return asked || (id == a.o.Self.ID && a.leaving)
}

// noteLeaving records whether the peer that sent c wants to be removed. It ignores a peer at an unexpected address,
// which might be a clone of the real member.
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

// Departure records that the autopilot removed a member that was dead or asked to leave. Index identifies the
// configuration that it left.
type Departure struct {
	ID    raft.PeerID `json:"id"`
	Index raft.Index  `json:"index"`
}

// maxDepartures limits how many removed members a machine remembers in Record.Dead. The oldest are dropped.
const maxDepartures = 128

// NoteDead records that the autopilot is about to remove these members. It must be called before the removal, because they
// can't rejoin without the record. An error means that the record is only in memory so far, which need not delay the removal.
func (a *Agent) NoteDead(dead []raft.Peer, index raft.Index) error {
	var list []Departure
	for _, p := range dead {
		list = append(list, Departure{p.ID, index})
	}
	return a.saveMembership(Record{Dead: list})
}

// AnnounceDead returns a request that passes the records of [Agent.NoteDead] on, and the addresses of the followers that should
// get it before the removal. The replies don't matter.
func (a *Agent) AnnounceDead(dead []raft.Peer) (c Card, to []string) {
	if len(dead) == 0 || !a.leads() {
		return Card{}, nil
	}
	for _, p := range a.member.Configuration.Members() {
		leaves := func(d raft.Peer) bool { return d.ID == p.ID }
		if p.ID != a.o.Self.ID && a.hears(p.Addr) && !a.avoids(p) && !slices.ContainsFunc(dead, leaves) {
			to = append(to, p.Addr)
		}
	}
	c = a.card()
	c.Leaving = false // a follower would remember that, and act on it as the next leader
	return c, to
}

// maxAdditions limits how many new members a machine remembers in Record.Added. The oldest are dropped.
const maxAdditions = 64

// additions returns the entries of Record.Added for the applicants that this leader has just added.
func (a *Agent) additions() map[uint64]raft.Index {
	added := map[uint64]raft.Index{}
	for i := range a.callers {
		if c := &a.callers[i]; a.listed(c.Peer()) && a.listing(c.ID) != 0 {
			added[c.Dir] = a.listing(c.ID)
		}
	}
	return added
}

// mergeAdditions returns the newest entries of two values of Record.Added. It changes neither, because cards share them.
func mergeAdditions(own, told map[uint64]raft.Index) map[uint64]raft.Index {
	if len(told) == 0 {
		return own
	}
	all := maps.Clone(told)
	for dir, index := range own {
		all[dir] = max(all[dir], index)
	}
	dirs := slices.SortedFunc(maps.Keys(all), func(x, y uint64) int {
		return cmp.Or(cmp.Compare(all[y], all[x]), cmp.Compare(x, y))
	})
	for _, dir := range dirs[min(len(dirs), maxAdditions):] {
		delete(all, dir)
	}
	return all
}

// saveMembership merges the fields Joined, Dead and Added of told into the agent's record, keeping the highest indexes.
// It writes any change to disk. If that fails, it keeps the departures for the next call.
func (a *Agent) saveMembership(told Record) error {
	r := a.record
	r.Joined, r.Added, r.Dead = max(r.Joined, told.Joined), mergeAdditions(r.Added, told.Added), nil
	all := slices.Concat(a.departures, told.Dead)
	slices.SortFunc(all, func(x, y Departure) int {
		return cmp.Or(cmp.Compare(y.Index, x.Index), cmp.Compare(x.ID, y.ID))
	})
	for _, d := range all {
		newer := func(e Departure) bool { return e.ID == d.ID }
		if len(r.Dead) < maxDepartures && !slices.ContainsFunc(r.Dead, newer) {
			r.Dead = append(r.Dead, d)
		}
	}
	a.departures = r.Dead
	if r.Joined == a.record.Joined && slices.Equal(r.Dead, a.record.Dead) && maps.Equal(r.Added, a.record.Added) {
		return nil
	}
	return a.save(r)
}

// membershipOf returns the additions and removals that a peer reports in c. It returns none if the peer may belong to
// another group, whose log indexes mean nothing here.
func (a *Agent) membershipOf(c *Card) Record {
	if c.Life != a.record.Life {
		return Record{}
	}
	return Record{Dead: c.Dead, Added: c.Added}
}

// listing returns the index of the current configuration if id is a member of it, and otherwise 0. It also returns 0 on
// a non-leader, and while the configuration is joint or uncommitted.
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

// ownListing returns a log index that shows when this machine was a member, or 0 if it must ask the leader. A removed
// member returns 1, which means "at some point".
func (a *Agent) ownListing() raft.Index {
	if _, member := a.member.Configuration.Peer(a.o.Self.ID); !member && a.member.Removed {
		return 1
	}
	return a.listing(a.o.Self.ID)
}

// staysOut reports whether c comes from a removed member that may not rejoin. Only the leader ever returns true.
func (a *Agent) staysOut(c *Card) bool {
	if !a.leads() || c.Joined == 0 {
		return false
	}
	_, member := a.member.Configuration.Peer(c.ID)
	return !member && !slices.ContainsFunc(a.departures, func(d Departure) bool {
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

func checkAdditions(added map[uint64]raft.Index) error {
	if len(added) > maxAdditions {
		return fmt.Errorf("%d additions, the limit is %d", len(added), maxAdditions)
	}
	return nil
}
