package balance

import (
	"fmt"

	"github.com/jraft-go/jraft/raft"
)

// usualVoters is the number of voters that an unreported group is assumed to have, if there is no reported group to go
// by.
//
// Before a drain or a deletion counts as complete, the planner checks whether a group could be running on the processes
// that don't answer. Normally it assumes that such a group is as small as the smallest reported group.

const usualVoters = 3

// CheckAbsence returns an error if the given process may belong to a group without the reports showing it. That is
// possible only if the process itself has not answered. The argument silent is the number of addresses that have not
// answered.
func (c Cluster) CheckAbsence(id raft.PeerID, silent int) error {
	if c[id] != nil {
		// The process has answered, so its own report lists all its replicas.
		return nil
	}
	p := c.newPlanner()
	for _, g := range p.groups {
		if !g.configurationIsLatest() {
			return fmt.Errorf("too few voters of %s answer to tell whether %s is one of them: start them",
				g.ID, id)
		}
	}
	if silent >= p.fewestVoters() {
		return fmt.Errorf("%s may be a member of a group that only silent processes have: %s", id,
			silentAddressesAdvice(silent))
	}
	return nil
}

// CheckEnd returns an error if a deleted group may still be serving. That is the case if its current voters are
// unknown, and the processes that have not answered could be a majority of them. The argument silent is the number of
// those processes.
func (c Cluster) CheckEnd(id raft.GroupID, silent int) error {
	p := c.newPlanner()
	if g := p.find(id); g != nil && g.configurationIsLatest() || 2*silent <= p.fewestVoters() {
		return nil
	}
	return fmt.Errorf("silent processes may be a majority of %s, and keep the group running: %s", id,
		silentAddressesAdvice(silent))
}

func silentAddressesAdvice(addresses int) string {
	return fmt.Sprintf("%d of the addresses don't answer. Start those processes, or leave out the "+
		"ones that are gone for good", addresses)
}

// configurationIsLatest reports whether the reported configuration is known to be the newest committed one. That holds
// if the leader has answered, or a majority of the voters has. A majority would store any later committed
// configuration.
func (g *group) configurationIsLatest() bool {
	voters := g.Voters()
	answered := filter(voters, func(m Member) bool {
		return g.views[m.ID] != nil && len(g.views[m.ID].Members) > 0
	})
	return g.led || 2*len(answered) > len(voters)
}

func (p *planner) fewestVoters() (fewest int) {
	for _, g := range p.groups {
		if n := len(g.Voters()); n > 0 && (fewest == 0 || n < fewest) {
			fewest = n
		}
	}
	if fewest == 0 {
		return usualVoters
	}
	return fewest
}
