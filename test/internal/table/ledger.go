package table

import (
	"bufio"
	"bytes"
	"encoding/json"
	"io"
	"slices"
	"sync/atomic"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/raft"
)

// Item is the only command.
type Item struct {
	// Mark is unique to the command, and appears literally in every backup that has the command.
	Mark string
	// Ballast is the size of the state's padding from this command on.
	Ballast int
	// Pad takes room in the log, but not in the state.
	Pad string
}

// Ledger is the state of a group in memory: the marks of its commands.
type Ledger struct {
	Marks   []string `codec:",small"`
	Ballast int
}

// Add applies a command.
func (l *Ledger) Add(_ raft.Entry, i Item) (struct{}, error) {
	l.Marks, l.Ballast = append(l.Marks, i.Mark), i.Ballast
	return struct{}{}, nil
}

// List returns the marks.
func (l *Ledger) List(struct{}) ([]string, error) { return slices.Clone(l.Marks), nil }

// Snapshot varies the padding, so that no member can reuse the bytes of an earlier snapshot.
func (l *Ledger) Snapshot() (fsm.Saver, error) {
	text, err := json.Marshal(l)
	return fsm.Bytes(slices.Concat(text, []byte{'\n'}, bytes.Repeat([]byte{byte(len(l.Marks))}, l.Ballast))), err
}

// Restore implements [fsm.StateMachine].
func (l *Ledger) Restore(r fsm.SnapshotReader) error {
	in := bufio.NewReader(r)
	text, err := in.ReadBytes('\n')
	if err != nil {
		return err
	}
	if _, err := io.Copy(io.Discard, in); err != nil {
		return err
	}
	*l = Ledger{}
	return json.Unmarshal(text, l)
}

// PlainLedger runs a [Ledger] without package typed.
type PlainLedger struct{ state atomic.Pointer[Ledger] }

// NewPlainLedger returns an empty ledger.
func NewPlainLedger() *PlainLedger {
	p := &PlainLedger{}
	p.state.Store(&Ledger{})
	return p
}

// EncodePlain encodes a command for a [PlainLedger]. It leaves the padding outside the JSON, which would take long to parse.
func EncodePlain(i Item) []byte {
	head, _ := json.Marshal(Item{Mark: i.Mark, Ballast: i.Ballast}) // strings and numbers can always be encoded
	return append(append(head, '\n'), i.Pad...)
}

// Apply implements [fsm.StateMachine].
func (p *PlainLedger) Apply(e raft.Entry) any {
	var i Item
	head, _, _ := bytes.Cut(e.Data, []byte{'\n'})
	if err := json.Unmarshal(head, &i); err != nil {
		return err
	}
	next := *p.state.Load()
	_, err := next.Add(e, i)
	p.state.Store(&next)
	return err
}

// Snapshot implements [fsm.StateMachine].
func (p *PlainLedger) Snapshot() (fsm.Saver, error) { return p.state.Load().Snapshot() }

// Restore implements [fsm.StateMachine].
func (p *PlainLedger) Restore(r fsm.SnapshotReader) error {
	next := &Ledger{}
	if err := next.Restore(r); err != nil {
		return err
	}
	p.state.Store(next)
	return nil
}

// Marks returns the marks of the commands that have been applied.
func (p *PlainLedger) Marks() []string { return p.state.Load().Marks }
