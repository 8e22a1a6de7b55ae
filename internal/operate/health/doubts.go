package health

import (
	"fmt"

	"github.com/jraft-go/jraft/internal/core"
)

// WhyDoubts returns advice for the operator of an empty member that can't prove its group. It returns "" for any other member.
func WhyDoubts(s *core.Status) string {
	if len(s.DoubtedPeers) == 0 {
		return ""
	}
	return fmt.Sprintf("this member has no data, and can't prove that its callers %s are in its group, because none of its "+
		"Options.Peers answers. If they are, restart it with the members' present addresses in Options.Peers. Otherwise another "+
		"deployment uses this member's address: start this member's own peers", s.DoubtedPeers)
}
