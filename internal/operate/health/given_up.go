package health

import (
	"fmt"

	"github.com/jraft-go/jraft/internal/core"
)

// keepDirectory is the advice for a member whose committed entries contradict its leader's log.
const keepDirectory = "as after a recovery from a shorter log. Stop it, and keep its directory, which may have the only " +
	"copy of acknowledged writes: a restart may overwrite them; see docs/RUNBOOK.md"

// WhyGivenUp returns advice for the operator of a member that a forced recovery has excluded, or whose committed
// entries its group has lost. It returns "" for any other member.
func WhyGivenUp(s *core.Status) string {
	switch {
	case s.GivenUp:
		return "this member has stopped serving, because the group was recovered without it. Its " +
			"directory is kept, and may have acknowledged writes that the recovered group lacks. Stop it, " +
			"and move the directory's contents away. To keep this data instead, stop the recovered group, and " +
			"recover with this directory; see docs/RUNBOOK.md"
	case s.ContradictedBy != "":
		return fmt.Sprintf("this member has committed entries that its leader %s lacks, %s", s.ContradictedBy, keepDirectory)
	case s.RecoveredWithout != "":
		return fmt.Sprintf("%s says that the group was recovered without this member. Stop it, and "+
			"move its directory's contents away; see docs/RUNBOOK.md", s.RecoveredWithout)
	}
	return ""
}
