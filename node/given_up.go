package node

import (
	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/internal/health"
)

// reportGivenUp logs that the group was recovered without this member.
func (l *loop) reportGivenUp(c *core.Status) {
	why := health.WhyGivenUp(c)
	if why != "" && why != l.logged.givenUp {
		l.node.log.Error("raft: " + why)
		l.logged.givenUp = why
	}
}
