package node

import (
	"slices"

	"github.com/jraft-go/jraft/raft"
)

// BootstrapMode says whether a member without data may found a group from [Options].Peers.
//
// An empty directory does not show whether the group is new, or a volume is missing. If a majority
// starts empty while the others are down, or a member that began alone does, they found a second
// group. It never mixes with the first one, but clients may write to it. So in production, pass
// [BootstrapIfEmpty] only for the group's very first start, and [BootstrapNever] from then on.
type BootstrapMode uint8

// The modes. None affects a member that has stored an entry of a leader, or was
// made by [Import].
const (
	// BootstrapDefault is [BootstrapIfEmpty] for [Start], and [BootstrapNever] for [Host.Start].
	BootstrapDefault BootstrapMode = iota
	// BootstrapIfEmpty founds the group if the member has no log, and is one of Options.Peers or
	// Options.Learners. It is enough that one voter has this mode, if all voters are up. To begin
	// while some are down, a majority needs it.
	BootstrapIfEmpty
	// BootstrapNever lets a member without a log wait for a leader. Options.Peers only says whom to
	// expect, and where. Its vote helps another member to found the group only if all voters agree.
	BootstrapNever
)

const whyAwaitsAll = "this election needs all of them, because members without data have " +
	"BootstrapNever, and a missing voter may have the group's log. Start the missing voters. If " +
	"the group is new, BootstrapIfEmpty on a majority will do; if they are gone, see ResetPeers"

// bootstraps reports whether this member founds the group if it has no log.
func (o *Options) bootstraps() bool { return o.Bootstrap != BootstrapNever && o.founds() }

// reportEmptyStart logs why a member without a log does not found the group of Options.Peers.
func (n *Node) reportEmptyStart() {
	switch o := &n.opts; {
	case o.Bootstrap == BootstrapNever && !n.host.private && len(o.Peers) > 0 && !o.founds():
		// In a Host this is routine: every replica that is moved here starts so.
		n.log.Info("raft: this member is new to its group, and waits for the leader")
	case o.Bootstrap == BootstrapNever:
		n.log.Warn("raft: this member has no data and may not found a group, so it waits for a leader; " +
			"if it should have data, check its volume; if the group is new, start it once with " +
			"Options.Bootstrap set to BootstrapIfEmpty")
	case len(o.Peers) > 0 && !o.founds():
		n.log.Warn("raft: this member is not in Options.Peers, so it waits until ChangePeers adds it " +
			"to the group; if it is one of the first members, correct its ID")
	}
}

// reportStrangers warns if Options.Peers was edited in the hope of adding members.
func (n *Node) reportStrangers(stored raft.Configuration) {
	given := n.opts.firstConfiguration()
	unknown := func(p raft.Peer) bool { _, member := stored.Peer(p.ID); return !member }
	if stored.Origin != 0 && stored.Origin != given.Origin &&
		slices.ContainsFunc(given.Members(), unknown) {
		n.log.Warn("raft: Options.Peers and Options.Learners are not the group's first members, nor " +
			"its present ones; the log says who the members are, and only ChangePeers changes that")
	}
}
