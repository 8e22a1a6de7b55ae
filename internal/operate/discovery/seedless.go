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

// isSeedless reports whether this machine's group is seedless. What other seeds have done for it does not count, because a copy
// may first run as its own seed, and be restarted with the real ones.
func (a *Agent) isSeedless() bool {
	r := &a.record
	return (r.Seedless || (r.SeedTerms != 0 && r.SeedTerms != a.o.Terms)) && !a.listsSeed()
}

// hadSeed reports whether the record proves that one of the present seeds has belonged to the group.
func (a *Agent) hadSeed() bool { return !a.record.Seedless && a.record.SeedTerms == a.o.Terms }

// mayBeHeldCopy reports whether this machine must not call its seeds at all. Saying that it is seedless is not enough for release 15,
// whose seeds ignore that, and whose records don't show an import.
func (a *Agent) mayBeHeldCopy() bool {
	return a.member != nil && a.member.Held && !a.hadSeed() && !a.listsSeed() && !slices.Contains(a.seeds, a.o.Self.Addr)
}

func (a *Agent) listsSeed() bool {
	isSeed := func(p raft.Peer) bool { return slices.Contains(a.seeds, p.Addr) }
	return a.member != nil && slices.ContainsFunc(a.member.Configuration.Members(), isSeed)
}

// noteSeed clears Record.Seedless for the present seeds, once a seed is known to belong to this machine's group. replies are keyed by the
// address that was dialed, because a seed's address may be an alias of the one in the configuration.
func (a *Agent) noteSeed(replies map[string]Card) error {
	r := a.record
	if a.hadSeed() || !r.Exists || a.member == nil {
		return nil
	}
	hasSeed := a.listsSeed()
	for addr, c := range replies {
		isFellow := c.Exists && c.Origin == r.Origin
		// A record of release 15 is never seedless, not even in a copy. It has no SeedTerms, and proves nothing.
		hadSeed := !c.Seedless && c.Terms == a.o.Terms && c.SeedTerms == a.o.Terms
		hasSeed = hasSeed || (isFellow && (hadSeed || slices.Contains(a.seeds, addr)))
	}
	if !hasSeed {
		return nil
	}
	r.Seedless, r.SeedTerms = false, a.o.Terms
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
