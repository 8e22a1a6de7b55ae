package stopped

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/jraft-go/jraft/cmd/raftctl/internal/cli"
	"github.com/jraft-go/jraft/internal/disk/datadir"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/raft"
)

// line is one line in the output of "raftctl dir log --json". It describes one record of the log.
type line struct {
	File   string `json:"file"`
	Offset int64  `json:"offset"`
	// Group is set only if the log is shared by several groups.
	Group raft.GroupID `json:"group,omitempty"`
	Kind  string       `json:"kind"`
	Term  raft.Term    `json:"term,omitempty"`
	Index raft.Index   `json:"index,omitempty"`
	Time  time.Time    `json:"time,omitzero"`
	Data  []byte       `json:"data,omitempty"`
	Text  string       `json:"text"`
}

func (t *dirTool) logCommand() *cobra.Command {
	var from, to uint64
	c := &cobra.Command{Use: "log DIR", Args: cobra.ExactArgs(1),
		Short: "Explain every record of the log",
		Long: `Records are shown in the order in which they were written, also those of entries that were
removed later. Each line begins with the file and the offset of the write. With --json there is one
object a line, with the data of entries in base64.

A bbolt log has only the current term and entries, and no offsets.`,
		RunE: cli.Action(func(_ context.Context, args []string) error {
			shared, found := datadir.IsHost(args[0]), t.group == ""
			if err := t.checkStoresExist(args[0]); err != nil {
				return err
			}
			err := t.dataDir(args[0]).ScanLog(func(r *logmanager.Record) error {
				if t.group != "" && string(r.Group) != t.group {
					return nil
				}
				found = true
				i := uint64(indexOf(r))
				if i < from || (to > 0 && i > to) {
					return nil
				}
				return t.printRecord(r, shared)
			})
			if errors.Is(err, raft.ErrCorrupt) {
				return &cli.Failure{Text: err.Error(), Changed: "no", Code: cli.ExitDamage,
					Next: "run raftctl dir verify " + args[0]}
			}
			if err != nil {
				return dirFailure(args[0], err)
			}
			if !found {
				return t.noSuchGroup(args[0])
			}
			return nil
		})}
	c.Flags().Uint64Var(&from, "from", 0, "show only records about entries from this index on")
	c.Flags().Uint64Var(&to, "to", 0, "show only records about entries up to this index")
	return c
}

// indexOf returns the index of the entry that a record refers to, or 0.
func indexOf(r *logmanager.Record) raft.Index {
	if r.Kind == logmanager.RecordEntry {
		return r.Entry.Index
	}
	return r.At.Index
}

func (t *dirTool) printRecord(r *logmanager.Record, shared bool) error {
	l := line{File: filepath.Base(r.File), Offset: r.Offset, Kind: string(r.Kind), Text: explain(r)}
	l.Term, l.Index = r.At.Term, r.At.Index
	if r.Kind == logmanager.RecordEntry {
		e := &r.Entry
		l.Term, l.Index, l.Time, l.Data = e.Term, e.Index, e.Time, e.Data
	}
	text := l.Text
	if shared {
		l.Group, text = r.Group, fmt.Sprintf("%-12s %s", or(r.Group, "-"), text)
	}
	if t.output.JSON {
		return json.NewEncoder(t.output.Out).Encode(l)
	}
	_, err := fmt.Fprintf(t.output.Out, "%s %8d  %s\n", l.File, l.Offset, cli.Printable(text))
	return err
}

func explain(r *logmanager.Record) string {
	switch r.Kind {
	case logmanager.RecordEntry:
		text := fmt.Sprintf("entry %v: %s", r.Entry.ID(), explainEntry(&r.Entry))
		if !r.Entry.Time.IsZero() {
			text += r.Entry.Time.Format(" (2006-01-02 15:04:05.000)")
		}
		return text
	case logmanager.RecordHardState:
		return explainHardState(&r.HardState)
	case logmanager.RecordTruncate:
		return fmt.Sprintf("truncation: entry %d and all after it are removed, because a leader has conflicting entries", r.At.Index)
	case logmanager.RecordReset:
		return fmt.Sprintf("reset: all entries are removed; a snapshot covers everything up to %v", r.At)
	case logmanager.RecordGroup:
		return fmt.Sprintf("the log of group %s begins", r.Group)
	case logmanager.RecordRemove:
		return "the group was removed from this process"
	case logmanager.RecordMove:
		return fmt.Sprintf("a copy of the log up to %v is complete, so older files can be deleted", r.At)
	case logmanager.RecordLost:
		return "the log of the group is damaged: see raftctl dir verify"
	case logmanager.RecordState:
		return fmt.Sprintf("a file begins: the last entry of group %s is %v, %s", r.Group, r.At,
			explainHardState(&r.HardState))
	}
	return "the member was stopped in order"
}

func explainHardState(h *raft.HardState) string {
	text := fmt.Sprintf("term %d, voted for %s", h.Term, or(h.Vote, "nobody"))
	if h.Lease > 0 {
		text += fmt.Sprintf(", and for nobody else within %v", h.Lease)
	}
	return text
}

func explainEntry(e *raft.Entry) string {
	switch e.Kind {
	case raft.EntryCommand:
		return "command, " + excerpt(e.Data)
	case raft.EntryConfiguration:
		c, err := raft.DecodeConfiguration(e.Index, e.Data)
		if err != nil {
			return "members that this version can't read: " + err.Error()
		}
		c.Index = 0 // the entry's index is printed already
		return "members: " + c.String()
	case raft.EntryNoop:
		return "a leader begins its term"
	case raft.EntryRestore:
		return explainChunk(e.Data)
	}
	s, err := message.DecodeSession(e.Data)
	if err != nil {
		return "a command of a session that this version can't read: " + err.Error()
	}
	return explainSession(&s)
}

func explainSession(s *message.Session) string {
	switch s.Op {
	case message.SessionBegin:
		return fmt.Sprintf("session %s begins", s.ID)
	case message.SessionEnd:
		return fmt.Sprintf("session %s ends", s.ID)
	case message.SessionKeyed:
		return fmt.Sprintf("command with the key %s, %s", s.ID, excerpt(s.Command))
	}
	return fmt.Sprintf("command %d of session %s, %s", s.Number, s.ID, excerpt(s.Command))
}

func explainChunk(data []byte) string {
	c, err := message.DecodeRestoreChunk(data)
	switch {
	case err != nil:
		return "a piece of a backup that this version can't read: " + err.Error()
	case c.Number >= message.RestoreSkip:
		return "padding up to the index of a backup"
	case c.Abandon:
		return "a restore is abandoned: the state stays as it is"
	case c.Last:
		return fmt.Sprintf("last piece %d of a backup, which replaces the state", c.Number)
	}
	return fmt.Sprintf("piece %d of a backup, %d bytes", c.Number, len(c.Data))
}

// excerptBytes is how many bytes of a command are shown.
const excerptBytes = 60

// excerpt formats the start of data: quoted if it is printable, and otherwise in hex.
func excerpt(data []byte) string {
	size, more := len(data), ""
	if size > excerptBytes {
		cut := excerptBytes
		for cut > 0 && !utf8.RuneStart(data[cut]) {
			cut--
		}
		data, more = data[:cut], "..."
	}
	text := string(data)
	for _, r := range text {
		if r == utf8.RuneError || (!unicode.IsPrint(r) && !unicode.IsSpace(r)) {
			return fmt.Sprintf("%d bytes: %x%s", size, data, more)
		}
	}
	return fmt.Sprintf("%d bytes: %q%s", size, text, more)
}
