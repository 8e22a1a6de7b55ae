package stopped

import (
	"fmt"

	"github.com/jraft-go/jraft/cmd/raftctl/internal/cli"
	"github.com/jraft-go/jraft/internal/disk/datadir"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// reportLeftOut prints how many commands in the log are missing from an export of the snapshot that ends with saved.
func (t *dirTool) reportLeftOut(d *directory, saved raft.Index) {
	if d.StateDir != "" {
		defer fmt.Fprintf(t.output.Messages, "the member keeps its state on disk; %s gets the latest state\n",
			cli.Printable(d.inspectCommand()))
	}
	commands, restores, err := countAfter(d.source(), d.Group, saved)
	switch {
	case err != nil:
		fmt.Fprintf(t.output.Messages, "warning: the backup lacks the commands after entry %d. They can't be counted: %s\n", saved,
			cli.Printable(err.Error()))
	case restores > 0:
		fmt.Fprintf(t.output.Messages, "warning: the backup lacks a restore, and %d commands, that follow entry %d in the log\n",
			commands, saved)
	case commands == 1:
		fmt.Fprintf(t.output.Messages, "warning: the backup lacks 1 command that follows entry %d in the log\n", saved)
	case commands > 0:
		fmt.Fprintf(t.output.Messages, "warning: the backup lacks %d commands that follow entry %d in the log\n", commands, saved)
	default:
		fmt.Fprintln(t.output.Messages, "the backup lacks no command of this member's log")
	}
}

// countAfter counts the commands and the completed backup restores in a group's log after the given index.
func countAfter(dir datadir.Dir, group raft.GroupID, index raft.Index) (commands, restores int, err error) {
	d, err := dir.OpenStopped(func([]raft.GroupID) (raft.GroupID, error) { return group, nil })
	if err != nil {
		return 0, 0, err
	}
	defer d.Close()
	if d.LogError != nil {
		return 0, 0, d.LogError
	}
	if base := d.Parts[len(d.Parts)-1].Base.Index; d.LacksState && base > index {
		return 0, 0, fmt.Errorf("the log begins with entry %d", base+1)
	}
	err = d.Entries(index+1, d.Last.Index, func(e *raft.Entry) error {
		switch e.Kind {
		case raft.EntryCommand:
			// Count only entries with data. An empty entry is a no-op barrier, not an application command.
			commands += min(len(e.Data), 1)
		case raft.EntrySession:
			if s, err := message.DecodeSession(e.Data); err != nil || s.HasCommand() {
				commands++
			}
		case raft.EntryRestore:
			if c, err := message.DecodeRestoreChunk(e.Data); err == nil && c.Last {
				restores++
			}
		}
		return nil
	})
	return commands, restores, err
}
