package balance

import (
	"fmt"

	"github.com/jraft-go/jraft/raft"
)

// usualVoters is the default estimate of a group's number of voters. The planner needs an estimate to decide whether a
// group could be running unnoticed on unreachable processes. If any groups were reported, it uses the size of the
// smallest instead.
const usualVoters = 3

// CheckAbsence returns an error if process id is unreachable, and may have replicas that no other process has reported.
// silent is the number of unreachable addresses.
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

// CheckEnd returns an error if a deleted group could still have a quorum among the unreachable processes. silent is the
// number of those processes.
func (c Cluster) CheckEnd(id raft.GroupID, silent int) error {
	p := c.newPlanner()
	if g := p.find(id); (g != nil && g.configurationIsLatest()) || 2*silent <= p.fewestVoters() {
		return nil
	}
	return fmt.Errorf("silent processes may be a majority of %s, and keep the group running: %s", id,
		silentAddressesAdvice(silent))
}

func silentAddressesAdvice(addresses int) string {
	return fmt.Sprintf("%d of the addresses don't answer. Start those processes, or leave out the "+
		"ones that are gone for good", addresses)
}

// configurationIsLatest reports whether the reported configuration is known to be the newest committed one. That needs
// a report from the leader or from a majority of the voters, one of whom would know of a newer one.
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
