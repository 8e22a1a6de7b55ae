package health

import (
	"fmt"

	"github.com/jraft-go/jraft/internal/core"
)

// keepDirectory is the advice for a member whose committed entries contradict its leader's log.
const keepDirectory = "as after a recovery from a shorter log. Stop it, and keep its directory, which may have the only " +
	"copy of acknowledged writes. Then repeat the writes that you need and start it empty, or recover from that directory " +
	"instead; see docs/RUNBOOK.md#split-brain-and-wrong-data"

// addAgain is the advice for a member that a forced recovery has excluded. Emptying its directory is not enough: empty
// members that may bootstrap try to create the old group again, and are excluded again.
const addAgain = "To add it again, start it empty with Options.Bootstrap set to BootstrapNever, or under a new ID"

// WhyGivenUp returns advice for the operator of a member that a forced recovery has excluded, or whose committed
// entries its group has lost. It returns "" for any other member.
func WhyGivenUp(s *core.Status) string {
	switch {
	case s.GivenUp && s.Last.Term == 0: // no leader has written to its log
		return "this member has tried to bootstrap its group again, and has stopped, because the group was recovered " +
			"without it. It has acknowledged no writes. Stop it, and move the directory's contents away. " + addAgain
	case s.GivenUp:
		return "this member has stopped serving, because the group was recovered without it. Its " +
			"directory is kept, and may have acknowledged writes that the recovered group lacks. Stop it, " +
			"and move the directory's contents away. " + addAgain + ". To keep this data instead, stop the " +
			"recovered group, and recover with this directory; see docs/RUNBOOK.md#a-lost-majority-has-started-again"
	case s.ContradictedBy != "":
		return fmt.Sprintf("this member may have committed entries that its leader %s lacks, %s", s.ContradictedBy, keepDirectory)
	case s.RecoveredWithout != "":
		return fmt.Sprintf("%s says that the group was recovered without this member. Stop it, and "+
			"move its directory's contents away. %s; see docs/RUNBOOK.md#a-lost-majority-has-started-again",
			s.RecoveredWithout, addAgain)
	}
	return ""
}
