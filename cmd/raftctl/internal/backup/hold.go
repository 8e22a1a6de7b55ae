package backup

import (
	"context"
	"fmt"
	"net/url"
	"strconv"
	"sync/atomic"

	"github.com/spf13/cobra"

	"github.com/jraft-go/jraft/cmd/raftctl/internal/cli"
	"github.com/jraft-go/jraft/internal/disk/backupfile"
	"github.com/jraft-go/jraft/internal/operate/remote"
)

const holdChoices = "add --hold for a copy, which then waits for raftctl release; or add --hold=false if " +
	"this group replaces the real one, and must do that work"

// Hold is the flag --hold.
type Hold struct {
	// On is true if the group must fire no timers and deliver no events until "raftctl release".
	On bool
	// isInBackup is true if a backup was taken from a held group. It loads as held, even with --hold=false.
	isInBackup atomic.Bool
	command    *cobra.Command
}

// HoldFlag adds the flag --hold to a command.
func HoldFlag(c *cobra.Command, h *Hold) {
	h.command = c
	c.Flags().BoolVar(&h.On, "hold", false, "ring no alarm, deliver no event and run no background work until "+
		"raftctl release; a typed backup needs --hold or --hold=false, except in its own group")
}

// IsGiven reports whether the command line has --hold or --hold=false.
func (h *Hold) IsGiven() bool { return h.command.Flags().Changed("hold") }

// parameters returns the operator's answer for POST /restore, or nil if there is none.
func (h *Hold) parameters() url.Values {
	if !h.IsGiven() {
		return nil
	}
	return url.Values{"hold": {strconv.FormatBool(h.On)}}
}

// Observe tells [Hold.Note] of a backup that is to be loaded. Call it before reading the backup. The backups of an archive may
// be observed concurrently.
func (h *Hold) Observe(b *backupfile.Backup) {
	if b.IsHeld() {
		h.isInBackup.Store(true)
	}
}

// Note returns a reminder to run "raftctl release" if an import or restore has left a group held, and otherwise "".
func (h *Hold) Note() string {
	if !h.On && !h.isInBackup.Load() {
		return ""
	}
	return ". Alarms, deliveries and background work are held until raftctl release"
}

// HoldRequired returns the refusal to load a typed backup into another group while --hold is not given.
func HoldRequired() error { return cli.Failed(backupfile.ErrNeedsAnswer, holdChoices) }

// checkHold refuses a backup that would act unasked in the target group. Call it before reading the backup.
//
// The member makes the same check. But by then raftctl may have restored other groups of an archive, or created groups.
func (t *restorer) checkHold(ctx context.Context, b *backupfile.Backup, target *remote.Client) error {
	t.hold.Observe(b)
	if !t.ownGroupOnly || !b.Acts() {
		return nil
	}
	text, err := target.Life(ctx)
	life, _ := strconv.ParseUint(text, 16, 64) // 0 for a group that has none yet
	if err == nil && b.NeedsAnswer(life) {
		return HoldRequired()
	}
	return err
}

// warnOfActing warns that a restore without --hold will fire the backup's pending timers and send its pending events
// again. Call it before reading the backup.
func (t *restorer) warnOfActing(b *Input) {
	if t.hold.IsGiven() || (b.Archive == nil && !b.Acts()) {
		return
	}
	fmt.Fprintln(t.output.Messages, "warning: a group acts on a backup at once. If the program has alarms or deliveries, all "+
		"that was pending in the backup happens again. To only look at the data, use --hold")
}
