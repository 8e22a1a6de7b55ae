package backup

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/jraft-go/jraft/cmd/raftctl/internal/cli"
)

// HoldFlag adds the flag --hold to a command.
func HoldFlag(c *cobra.Command, hold *bool) {
	c.Flags().BoolVar(hold, "hold", false,
		"ring no alarm, deliver no event and run no background work until raftctl release")
}

// WarnOfActing warns that a restore without --hold will fire the backup's pending timers and send its pending events
// again. Call it before reading the backup.
func WarnOfActing(o *cli.Output, b *Input, hold bool) {
	if hold || (b.Archive == nil && !b.Acts()) {
		return
	}
	fmt.Fprintln(o.Messages, "warning: a group acts on a backup at once. If the program has alarms or deliveries, all "+
		"that was pending in the backup happens again. To only look at the data, use --hold")
}

// HeldNote returns a reminder to run "raftctl release" after an import or restore with --hold. Without that flag it
// returns "".
func HeldNote(hold bool) string {
	if !hold {
		return ""
	}
	return ". Alarms, deliveries and background work are held until raftctl release"
}
