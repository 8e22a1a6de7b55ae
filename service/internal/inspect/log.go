package inspect

import (
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"time"
	"unicode"
	"unicode/utf16"

	"github.com/jraft-go/jraft/internal/bridge"
	"github.com/jraft-go/jraft/internal/disk/datadir"
	"github.com/jraft-go/jraft/internal/member/apply"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// line is the JSON output for one log entry.
type line struct {
	// Group is set if the logs of all groups are printed.
	Group string     `json:"group,omitempty"`
	Index raft.Index `json:"index"`
	Term  raft.Term  `json:"term"`
	Time  string     `json:"time,omitempty"`
	// Commit is "proven" if the data directory shows that the entry was committed, and otherwise "unproven". The group
	// may have committed more than the directory shows, so an unproven entry may be committed too.
	Commit string `json:"commit"`
	Kind   string `json:"kind"`

	Command  string          `json:"command,omitempty"`
	Argument json.RawMessage `json:"argument,omitempty"`
	Key      string          `json:"key_hash,omitempty"`
	Session  string          `json:"session,omitempty"`
	Number   uint64          `json:"number,omitempty"` // the command's sequence number in its session
	// Text describes an entry that is no command, or says why a command can't be decoded.
	Text string `json:"text,omitempty"`
	// Data holds the raw bytes of an entry that can't be decoded.
	Data []byte `json:"data,omitempty"`

	Outcome bridge.Outcome `json:"outcome,omitempty"`
	Error   string         `json:"error,omitempty"`
}

// printLog prints the log entries of a stopped member. The log does not record whether a command succeeded, so printLog
// finds out by applying the entries again, where possible.
func (r *request) printLog(d *datadir.Stopped) error {
	if d.LogError != nil {
		return fmt.Errorf(`%w; "raftctl dir log" shows the records before the damage`, d.LogError)
	}
	first, last, proven := max(r.from.index, d.First), r.lastEntry(d), r.committed(d)
	r.hasOutput = true
	r.detail("member %s has entries %d to %d of group %s", d.Member.ID, d.First, d.Last.Index, d.Member.Group)
	if len(d.Parts) > 1 {
		r.note("warning: %s", describeHoles(d))
	}
	if first > last {
		return nil
	}
	p, begin := r.replayForLog(d, first, last), first
	if p != nil {
		begin = min(first, p.applier.Applied()+1)
	}
	progress := r.beginReplay(d.Count(begin, last))
	return d.Entries(begin, last, func(e *raft.Entry) error {
		progress.done.Add(1)
		var l line
		if e.Index >= first {
			l = r.describe(e, provenAt(d, e.Index, proven))
		}
		if p != nil && e.Index > p.applier.Applied() {
			if err := p.addOutcome(&l, e); err != nil {
				r.note("warning: the entries after %d have no outcome: %v", e.Index, err)
				p = nil
			}
		}
		if e.Index < first {
			return r.ctx.Err()
		}
		return r.printLine(&l)
	})
}

// replayForLog prepares a state machine on which the entries from first to last can be applied again, to learn their
// results. It starts from a state that is old enough to cover as many of them as possible. It returns nil if replaying
// is disabled or impossible.
func (r *request) replayForLog(d *datadir.Stopped, first, last raft.Index) *replay {
	if r.noReplay || r.Machine == nil {
		return nil
	}
	all := r.starts(d, last)
	if d.Witness() || len(all) == 0 || all[0].index >= last {
		r.detail("the entries have no outcome, because the member lacks the state before them")
		return nil
	}
	start, err := r.startFor(d, first-1)
	if err != nil || !start.leadsTo(last) {
		start = all[0]
	}
	p, err := r.replayFrom(d, start, first-1)
	switch {
	case errors.Is(err, errStartTooNew):
		return r.replayForLog(d, first, last)
	case err != nil:
		r.note("warning: the entries have no outcome: %v", err)
	case start.index >= first:
		r.detail("the entries up to %d have no outcome, because the member lacks the state before them", start.index)
	}
	return p
}

// addOutcome applies an entry, and records the result in the output line l. It returns an error if no further entry can
// be applied.
func (p *replay) addOutcome(l *line, e *raft.Entry) error {
	runs := p.machine.Runs()
	r, err := p.apply(e)
	outcome, text := p.machine.PrintReply(r.value)
	switch panicked, isPanic := errors.AsType[*apply.Panic](err); {
	case isPanic:
		l.Outcome, l.Error = bridge.Panicked, panicked.Cause.Error()
	case err != nil:
		l.Outcome, l.Error = bridge.Failed, err.Error()
	// The state on disk already had the effect of the entry, so the command has not run again.
	case e.Index <= p.kept:
	// The entry is not a command, and has no result to print.
	case l.Command == "" && (r.value == nil || r.value == apply.ErrRestoreEnded):
	case r.err != nil && raft.OutcomeOf(r.err) == raft.Committed, r.err == nil && r.at != e.ID():
		l.Outcome = bridge.Repeated
	case r.err != nil:
		l.Outcome, l.Error = bridge.Rejected, r.err.Error()
	case l.Key != "" && outcome != bridge.Rejected && p.machine.Runs() == runs:
		l.Outcome = bridge.Repeated
	default:
		l.Outcome, l.Error = outcome, text
	}
	return err
}

func (r *request) describe(e *raft.Entry, proven raft.Index) line {
	l := line{Index: e.Index, Term: e.Term, Commit: "proven"}
	if r.all != nil {
		l.Group = r.group
	}
	if e.Index > proven {
		l.Commit = "unproven"
	}
	if !e.Time.IsZero() {
		l.Time = e.Time.UTC().Format(time.RFC3339Nano)
	}
	var err error
	switch e.Kind {
	case raft.EntryCommand:
		r.describeCommand(&l, e.Data)
	case raft.EntrySession:
		err = r.describeSession(&l, e.Data)
	case raft.EntryRestore:
		l.Kind = "restore"
		l.Text, err = describeChunk(e.Data)
	case raft.EntryConfiguration:
		var c raft.Configuration
		c, err = raft.DecodeConfiguration(e.Index, e.Data)
		c.Index = 0 // omit the index, which equals the entry's
		l.Kind, l.Text = "configuration", c.String()
	default:
		l.Kind = "noop"
	}
	if err != nil {
		l.Text, l.Data = err.Error(), e.Data
	}
	return l
}

func (r *request) describeCommand(l *line, cmd []byte) {
	l.Kind = "command"
	switch {
	case len(cmd) == 0:
		l.Kind = "barrier"
	case r.Machine == nil:
		l.Data = cmd
	default:
		c := r.Machine.PrintCommand(cmd)
		l.Kind, l.Command, l.Argument, l.Key = c.Kind, c.Name, c.Argument, hex.EncodeToString(c.Key)
		if c.Err != nil {
			l.Text, l.Data = c.Err.Error(), cmd
		}
	}
}

func (r *request) describeSession(l *line, data []byte) error {
	l.Kind = "session"
	s, err := message.DecodeSession(data)
	if err != nil {
		return err
	}
	l.Session = fmt.Sprint(s.ID)
	switch s.Op {
	case message.SessionBegin:
		l.Text = "the session begins"
	case message.SessionEnd:
		l.Text = "the session ends"
	default:
		l.Number = s.Number
		r.describeCommand(l, s.Command)
	}
	return nil
}

func describeChunk(data []byte) (string, error) {
	c, err := message.DecodeRestoreChunk(data)
	switch {
	case err != nil:
		return "", err
	case c.Number >= message.RestoreSkip:
		return "padding up to the index of a backup", nil
	case c.Number == 0 && len(c.Data) == 0 && !c.Abandon, c.Number == 1 && c.Abandon:
		// These two entries begin and end the test of a backup that precedes every restore. An abandoned real restore
		// does not match, because its entry has Number 0.
		return "one member tries a backup, which changes no state", nil
	case c.Abandon:
		return "the restore is abandoned", nil
	case c.Last:
		return "the last piece of a backup, which replaces the state", nil
	}
	return fmt.Sprintf("piece %d of a backup, %d bytes", c.Number, len(c.Data)), nil
}

// printLine prints l as one line of JSON. It escapes all unprintable characters, because package json lets some through
// that could control the terminal.
func (r *request) printLine(l *line) error {
	b, err := json.Marshal(l)
	if err != nil {
		return fmt.Errorf("entry %d: %w", l.Index, err)
	}
	for _, c := range string(b) {
		if unicode.IsPrint(c) {
			_, _ = r.out.WriteRune(c) // the final WriteByte returns any error
			continue
		}
		for _, unit := range utf16.AppendRune(nil, c) {
			fmt.Fprintf(r.out, `\u%04x`, unit)
		}
	}
	return r.out.WriteByte('\n')
}
