package health

import (
	"fmt"
	"time"
)

// The kinds of findings about commands that take too long.
const (
	// Overloaded is only a warning, because stopping a member is as safe as ever, and the remedy may be a rollout.
	Overloaded = "overloaded"
	// Hung is a problem that fails the liveness probe.
	Hung = "hung"
)

// Overload describes a state machine that has no time to spare.
type Overload struct {
	// Refuses is set if the member has lately refused a command for that reason.
	Refuses bool
	// Command, if it is known, takes the largest Share of the member's time, and Cost for each run.
	Command string
	Share   float64
	Cost    time.Duration
}

func (j *judge) judgeCommands() {
	if j.Hung != nil {
		j.problem(j.ID, Hung, "%v", j.Hung)
	}
	o := j.Overload
	if o == nil || j.Seen.SlowMachine {
		return
	}
	effect := "its state machine is overloaded, or nearly so"
	if o.Refuses {
		effect = "it has refused writes, because the group was overloaded"
	}
	cause := "look for slow commands and queries in the leader's log"
	if o.Command != "" {
		cause = fmt.Sprintf("the command %q takes %.0f%% of its time, and %v for each run. Call it less often, or make it faster",
			o.Command, 100*o.Share, o.Cost.Round(100*time.Microsecond))
	}
	j.warn(j.ID, Overloaded, "%s: %s", effect, cause)
}
