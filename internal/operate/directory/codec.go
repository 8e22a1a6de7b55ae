package directory

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/jraft-go/jraft/internal/format"
	"github.com/jraft-go/jraft/raft"
)

// magic begins every stored line. It is followed by a checksum, a version, and JSON.
const magic = "JRDIR"

// Image is the stored form of a [State]. Later commands don't change it.
type Image struct {
	Index      raft.Index  `json:"index"`
	Paused     bool        `json:"paused,omitempty"`
	Processes  []Process   `json:"processes,omitempty"`
	Groups     []Group     `json:"groups,omitempty"`
	Series     []Series    `json:"series,omitempty"`
	Tombstones []Tombstone `json:"buried,omitempty"`
	Departed   []SetState  `json:"departed,omitempty"`

	Reserved map[string]raft.Index `json:"reserved,omitempty"`

	version uint32
}

// step is one applied command in the journal file, which stores a snapshot and the commands after it.
type step struct {
	Index   raft.Index `json:"index"`
	Command Command    `json:"command"`
}

func encode[T Command | Image | step](version uint32, v *T) []byte {
	// Marshal can't fail, because v has only strings and numbers.
	text, _ := json.Marshal(v)
	body := fmt.Appendf(nil, "%d %s\n", version, text)
	return fmt.Appendf(nil, "%s %08x %s", magic, raft.Checksum(body), body)
}

// decode parses a stored line into v. It rejects unknown fields, because ignoring them would make members diverge.
func decode[T Command | Image | step](line []byte, v *T) (version uint32, err error) {
	parts := bytes.SplitN(line, []byte(" "), 3)
	if len(parts) != 3 || string(parts[0]) != magic ||
		string(parts[1]) != fmt.Sprintf("%08x", raft.Checksum(parts[2])) {
		return 0, corrupt(errors.New("wrong magic or checksum"))
	}
	number, text, _ := bytes.Cut(parts[2], []byte(" "))
	found, err := strconv.ParseUint(string(number), 10, 32)
	if err != nil {
		return 0, corrupt(err)
	}
	if found < 1 || found > Version {
		return 0, format.Version("the cluster's directory", uint32(found), Version)
	}
	d := json.NewDecoder(bytes.NewReader(text))
	d.DisallowUnknownFields()
	return uint32(found), corrupt(d.Decode(v))
}

func corrupt(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%w: the cluster's directory: %w", raft.ErrCorrupt, err)
}

// Encode returns the command as the data of an entry.
func (c *Command) Encode() []byte { return encode(c.Version(), c) }

// DecodeCommand returns a valid command. An error wraps [raft.ErrCorrupt] or [raft.ErrFormat].
func DecodeCommand(data []byte) (*Command, error) {
	c := new(Command)
	if _, err := decode(data, c); err != nil {
		return nil, err
	}
	return c, corrupt(c.Check())
}

// Image returns a point-in-time copy of the state.
func (s *State) Image() *Image {
	return &Image{
		Index: s.Index, Paused: s.Paused, Processes: s.Processes(), Series: slices.Clone(s.series),
		Groups: slices.Collect(s.Groups()), Tombstones: slices.Collect(maps.Values(s.tombstones)),
		Departed: slices.Clone(s.departed), Reserved: maps.Clone(s.reserved),
		version: s.version,
	}
}

// Encode serializes the state as one line. Equal states give equal bytes.
func (m *Image) Encode() []byte {
	slices.SortFunc(m.Groups, func(a, b Group) int { return cmp.Compare(a.Name, b.Name) })
	slices.SortFunc(m.Tombstones, func(a, b Tombstone) int { return cmp.Compare(a.ID, b.ID) })
	return encode(m.version, m)
}

// DecodeState reads a snapshot. An error wraps [raft.ErrCorrupt] or [raft.ErrFormat].
func DecodeState(data []byte) (*State, error) {
	var m Image
	version, err := decode(data, &m)
	if err != nil {
		return nil, err
	}
	s := New()
	s.Index, s.Paused, s.series, s.version = m.Index, m.Paused, m.Series, version
	maps.Copy(s.reserved, m.Reserved)
	var errs []error
	for _, p := range m.Processes {
		errs, s.processes[p.ID] = append(errs, p.ID.Validate(), checkState(p.State)), p
	}
	for _, g := range m.Groups {
		_, named := s.groups[g.Name]
		if _, recorded := s.names[g.ID]; named || recorded {
			return nil, corrupt(fmt.Errorf("the group %.80q is there twice", g.Name))
		}
		if err := g.check(); err != nil {
			return nil, corrupt(err)
		}
		s.put(g)
	}
	for _, series := range m.Series {
		errs = append(errs, series.check())
	}
	for _, p := range m.Departed {
		errs, s.departed = append(errs, p.ID.Validate(), checkState(p.State)), append(s.departed, p)
	}
	for _, g := range m.Tombstones {
		errs, s.tombstones[g.ID] = append(errs, g.ID.Validate()), g
	}
	if err := errors.Join(errs...); err != nil {
		return nil, corrupt(err)
	}
	return s, nil
}

// EncodeStep encodes an applied command as one line of the journal file.
func EncodeStep(index raft.Index, c *Command) []byte {
	return encode(c.Version(), &step{index, *c})
}

// DecodeJournal decodes a snapshot, and replays the commands that follow it. It stops at the first unreadable command,
// which a crash may have left. The errors are those of [DecodeState].
func DecodeJournal(data []byte) (*State, error) {
	end := bytes.IndexByte(data, '\n') + 1
	s, err := DecodeState(data[:end])
	if err != nil {
		return nil, err
	}
	for line := range bytes.Lines(data[end:]) {
		var next step
		_, err := decode(line, &next)
		if err != nil || next.Command.Check() != nil || next.Index <= s.Index {
			break
		}
		_ = s.Apply(next.Index, &next.Command, new(Changes)) // the journal also contains the commands that were rejected
	}
	return s, nil
}
