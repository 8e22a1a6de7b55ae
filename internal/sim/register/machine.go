package register

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/internal/sim/checkers"
	"github.com/jraft-go/jraft/raft"
)

// Machine is the simulator's state machine: a small key-value store. It also keeps a running hash of all applied
// commands, so that replicas can be compared.
type Machine struct {
	checkers.State
	// Last is the index of the last applied entry.
	Last raft.Index
	// Saw, if set, is called with every command.
	Saw func(*raft.Entry)
	// User is an optional state machine that a user of the simulator wants to test. It receives each command without
	// the simulator's header.
	User fsm.StateMachine

	Results checkers.Results
	// Leads, if set, is called with the term when the member starts to lead, and with 0 when it stops.
	Leads func(raft.Term)

	// trier is nil unless [Machine.TryCommands] was called.
	trier fsm.StateMachine
}

// NewMachine returns a machine with all registers zero.
func NewMachine(keys int) *Machine {
	return &Machine{State: checkers.State{Cells: make([]checkers.Cell, keys)}}
}

// Apply implements fsm.StateMachine.
func (s *Machine) Apply(e raft.Entry) any {
	if s.Saw != nil {
		s.Saw(&e)
	}
	serial, key := checkers.Serial(&e), checkers.Key(&e)
	if key != checkers.SessionKey {
		key %= len(s.Cells)
	}
	s.State.Apply(key, serial, e.ID())
	s.Last = e.Index
	if s.User != nil {
		e.Data = e.Data[checkers.CommandHead:]
		s.User.Apply(e)
	}
	return s.Results.Of(serial)
}

// OnLeaderStart implements fsm.LeaderWatcher.
func (s *Machine) OnLeaderStart(t raft.Term) {
	if s.Leads != nil {
		s.Leads(t)
	}
}

// OnLeaderStop implements fsm.LeaderWatcher.
func (s *Machine) OnLeaderStop(error) { s.OnLeaderStart(0) }

// Digest implements fsm.Digester.
func (s *Machine) Digest() (fsm.Saver, error) {
	return fsm.Bytes(binary.LittleEndian.AppendUint64(nil, s.Hash)), nil
}

// OnConfiguration implements fsm.ConfigurationWatcher for the user's state machine.
func (s *Machine) OnConfiguration(c raft.Configuration) {
	if w, ok := s.User.(fsm.ConfigurationWatcher); ok {
		w.OnConfiguration(c)
	}
}

const (
	cellBytes = 16
	hashBytes = 8
)

// AppendCell appends the encoding of c, the value of one key, to b.
func AppendCell(b []byte, c checkers.Cell) []byte {
	return binary.LittleEndian.AppendUint64(binary.LittleEndian.AppendUint64(b, c.Serial),
		uint64(c.Index))
}

func readCell(b []byte) checkers.Cell {
	return checkers.Cell{Serial: binary.LittleEndian.Uint64(b),
		Index: raft.Index(binary.LittleEndian.Uint64(b[8:]))}
}

// Pinned is a point-in-time copy of the state, ready to be written as a snapshot. The state's hash and the values of
// the even keys go into the snapshot's main data stream. The value of each odd key goes into a separate file.
type Pinned struct {
	// Saver is embedded only to satisfy the interface. The simulator writes the snapshot itself.
	fsm.Saver
	Stream []byte
	// Cells holds the values of the odd keys, each of which the snapshot stores in a separate file.
	Cells []checkers.Cell
	// User saves the snapshot of the user-supplied state machine. It is nil if there is none.
	User fsm.Saver
}

// Snapshot implements fsm.StateMachine.
func (s *Machine) Snapshot() (fsm.Saver, error) {
	p := &Pinned{Stream: binary.LittleEndian.AppendUint64(nil, s.Hash)}
	for i, c := range s.Cells {
		if i%2 == 0 {
			p.Stream = AppendCell(p.Stream, c)
		} else {
			p.Cells = append(p.Cells, c)
		}
	}
	if s.User == nil {
		return p, nil
	}
	var err error
	p.User, err = s.User.Snapshot()
	return p, err
}

// CellName returns the name of a snapshot's i-th extra file. Each such file stores the value of one key.
func CellName(i int) string { return fmt.Sprintf("cells/%d", i) }

var errState = errors.New("sim: the snapshot does not have the layout of the register state machine")

// Restore implements fsm.StateMachine. An error may leave a part of the state replaced.
func (s *Machine) Restore(r fsm.SnapshotReader) error {
	stream, err := io.ReadAll(r)
	if err != nil {
		return err
	}
	if len(stream) >= hashBytes {
		s.Hash, s.Last = binary.LittleEndian.Uint64(stream), r.Meta().Last.Index
	}
	inStream := (len(s.Cells) + 1) / 2
	if len(stream) < hashBytes+inStream*cellBytes || len(r.Files()) != len(s.Cells)/2 {
		return errState
	}
	for i := range s.Cells {
		if i%2 == 0 {
			s.Cells[i] = readCell(stream[hashBytes+i/2*cellBytes:])
			continue
		}
		file, err := r.OpenFile(CellName(i / 2))
		if err != nil {
			return err
		}
		b, err := io.ReadAll(file)
		if err = errors.Join(err, file.Close()); err != nil {
			return err
		}
		if len(b) != cellBytes {
			return errState
		}
		s.Cells[i] = readCell(b)
	}
	if s.User == nil {
		return nil
	}
	rest := stream[hashBytes+inStream*cellBytes:]
	return s.User.Restore(&userReader{r, bytes.NewReader(bytes.TrimLeft(rest, "\x00"))})
}

// userReader reads the part of a snapshot that belongs to the user-supplied state machine. That part must not begin
// with a zero byte, which would be stripped as padding.
type userReader struct {
	fsm.SnapshotReader
	stream io.Reader
}

// Read implements fsm.SnapshotReader.
func (r *userReader) Read(p []byte) (int, error) { return r.stream.Read(p) }
