package discovery

import (
	"fmt"
	"slices"

	"github.com/jraft-go/jraft/raft"
)

// This file keeps empty seeds out of a group that has only inherited their addresses, as when an operator tries a backup
// with the settings of the real group.
//
// A group is seedless if the seeds have not created it, and none of them has been its member. Such a group may also be the
// real one, imported on other machines after a disaster. An empty seed can't tell, so it neither joins that group nor
// bootstraps another beside it. It waits for the operator, or for a seed that has data.

// noteSeed clears Record.Seedless for good, once a seed is known to belong to this machine's group. replies are keyed by the
// address that was dialed, because a seed's address may be an alias of the one in the configuration.
func (a *Agent) noteSeed(replies map[string]Card) error {
	r := a.record
	if !r.Seedless || a.member == nil {
		return nil
	}
	isSeed := func(p raft.Peer) bool { return slices.Contains(a.seeds, p.Addr) }
	hasSeed := slices.ContainsFunc(a.member.Configuration.Members(), isSeed)
	for addr, c := range replies {
		isFellow := c.Exists && c.Origin == r.Origin
		hasSeed = hasSeed || (isFellow && (!c.Seedless || slices.Contains(a.seeds, addr)))
	}
	if !hasSeed {
		return nil
	}
	r.Seedless = false
	return a.save(r)
}

// hearsSeedlessGroup reports whether a seedless group has recently announced itself to this seed.
func (a *Agent) hearsSeedlessGroup() bool {
	return a.seedlessAddr != "" && a.round-a.seedlessRound <= callerExpiryRounds
}

func (a *Agent) explainSeedlessGroup() string {
	return fmt.Sprintf("no seed knows of a group, and the group at %s has never had a seed as a member, so it may be a copy: "+
		"if it is the real group, add that address to this machine's seeds; otherwise stop it, or give it its own seeds",
		a.seedlessAddr)
}
