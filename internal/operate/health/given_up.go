package health

import (
	"fmt"

	"github.com/jraft-go/jraft/internal/core"
)

// WhyGivenUp tells the operator of a member that has missed a recovery of its group what to do;
// empty: it knows of none.
func WhyGivenUp(s *core.Status) string {
	switch {
	case s.GivenUp:
		return "this member has stopped serving, because the group was recovered without it. Its " +
			"directory is kept, and may have acknowledged writes that the recovered group lacks. Stop it, " +
			"and move the directory away. To keep this data instead, stop the recovered group, and " +
			"recover with this directory; see docs/RUNBOOK.md"
	case s.RecoveredWithout != "":
		return fmt.Sprintf("%s says that the group was recovered without this member. Stop it, and "+
			"move its directory away; see docs/RUNBOOK.md", s.RecoveredWithout)
	}
	return ""
}
