package health

import (
	"fmt"

	"github.com/jraft-go/jraft/internal/core"
)

// WhyGivenUp returns advice for the operator of a member that a forced recovery has excluded. It returns "" if the
// member knows of no such recovery.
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
