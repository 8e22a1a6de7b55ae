package directory

import (
	"bytes"
	"fmt"
	"os"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/operate/notice"
	"github.com/jraft-go/jraft/raft"
)

// goldenCommands has every kind of command, and leaves a group in every phase.
func goldenCommands() (all []Command) {
	var founders []Founder
	for i, id := range (ids{"a", "b", "c", "d"}) {
		p := Process{
			ID: id, Addr: string(id) + ":1", Zone: fmt.Sprint("z", i), MaxGroups: 100,
			Labels: map[string]string{"rank": "1"}, Run: 1<<63 + uint64(i),
		}
		all = append(all, Command{Join: &Join{Process: p, Limit: 256}})
		founders = append(founders, Founder{id, p.Addr, p.Run})
	}
	founders = founders[:3]
	return append(all,
		Command{Create: &Create{"ready", 100}},
		Command{Create: &Create{"founding", 100}},
		Command{Create: &Create{"deleting", 100}},
		Command{Create: &Create{"placing", 100}},
		Command{Place: &Place{"abc123", 1, []Placement{
			{"ready", 5, founders}, {"founding", 6, founders}, {"deleting", 7, founders},
		}}},
		Command{Ready: "ready.abc123-1"},
		Command{Ready: "deleting.abc123-3"},
		Command{Assign: []Assignment{{"ready.abc123-1", ids{"a", "b", "d"}, 3, 9, 0}}},
		Command{Enlist: &Replica{"ready.abc123-1", "c"}},
		Command{Delete: &Delete{"deleting", 7, false}},
		Command{Dropped: &Replica{"deleting.abc123-3", "a"}},
		Command{Adopt: &Adopt{"buried", "buried", ids{"d"}, 1, 4, 100, 1 << 61}},
		Command{Delete: &Delete{"buried", 16, false}},
		Command{Forget: "d"},
		Command{SetState: &SetState{"b", notice.Drained}},
		Command{Pause: new(true)},
		Command{Place: &Place{"abc123", 4, []Placement{{"founding", 9, founders}}}},
		Command{Adopt: &Adopt{"adopted", "adopted", ids{"a"}, 1, 4, 100, 1<<61 + 1}},
	)
}

// goldenCommands2 continues with the commands of version 2, and leaves its new state.
func goldenCommands2() []Command {
	found := func(name string, number uint64) Adopt {
		return Adopt{
			Name: name, ID: NewID(name, oldTag, number), Replicas: ids{"a"}, Voters: 1, Limit: 100,
		}
	}
	return append(goldenCommands(),
		Command{Assign: []Assignment{{"ready.abc123-1", ids{"a", "b", "c"}, 3, 4, 7}}},
		Command{Claim: &Claim{found("found", 1), false}},
		Command{Claim: &Claim{found("ended", 2), true}},
		Command{Claim: &Claim{found("released", 3), true}},
		Command{Delete: &Delete{"ready", 5, true}},
		Command{Ended: []raft.GroupID{found("released", 3).ID}},
		Command{Ended: []raft.GroupID{found("ended", 2).ID}},
		Command{Release: 28},
	)
}

func golden(t testing.TB, name string) []byte {
	data, err := os.ReadFile("testdata/" + name)
	require.NoError(t, err)
	return data
}

// What commands do is a part of the format, too: members of all releases must reach the same state.
func TestGolden(t *testing.T) {
	checkGolden(t, "v1/", goldenCommands())
	checkGolden(t, "v2/", goldenCommands2())
}

func checkGolden(t *testing.T, version string, commands []Command) {
	lines, s := slices.Collect(bytes.Lines(golden(t, version+"commands"))), New()
	require.Len(t, lines, len(commands))
	journal := s.Image().Encode()
	for i, want := range commands {
		require.Equal(t, string(lines[i]), string(want.Encode()))
		c, err := DecodeCommand(lines[i])
		require.NoError(t, err)
		require.NoError(t, s.Apply(raft.Index(i+1), c, new(Changes)))
		journal = append(journal, EncodeStep(s.Index, c)...)
	}
	require.Equal(t, string(golden(t, version+"snapshot")), string(s.Image().Encode()))
	require.Equal(t, string(golden(t, version+"copy")), string(journal))
	for _, name := range []string{"snapshot", "copy"} {
		read, err := DecodeJournal(golden(t, version+name))
		require.NoError(t, err)
		require.Equal(t, s, read)
	}
}

func TestJournalMayBeTruncatedAtAnyByte(t *testing.T) {
	data := golden(t, "v1/copy")
	for end := bytes.IndexByte(data, '\n') + 1; end < len(data); end += 37 {
		s, err := DecodeJournal(data[:end])
		require.NoError(t, err)
		require.EqualValues(t, bytes.Count(data[:end], []byte("\n"))-1, s.Index)
	}
}

// seal puts the magic and the checksum before a version and JSON.
func seal(body []byte) []byte {
	return fmt.Appendf(nil, "%s %08x %s", magic, raft.Checksum(body), body)
}

func TestUnknownEncodingsAreRefused(t *testing.T) {
	_, err := DecodeCommand(seal([]byte(`3 {"pause":true}`)))
	require.ErrorIs(t, err, raft.ErrFormat)
	for _, body := range []string{
		`1 {}`, `1 {"pause":true,"forget":"a"}`, `1 {"pause":true,"new":1}`, `1 {"ready":"a b"}`, `x`,
	} {
		_, err := DecodeCommand(seal([]byte(body)))
		require.ErrorIs(t, err, raft.ErrCorrupt, body)
	}
	_, err = DecodeState(bytes.Replace(golden(t, "v1/snapshot"), []byte("z1"), []byte("z2"), 1))
	require.ErrorIs(t, err, raft.ErrCorrupt)
}

// Whatever state and command can be read lead to a state that can be stored and read again.
func FuzzStateAndCommand(f *testing.F) {
	const head = len(magic) + 10
	for line := range bytes.Lines(golden(f, "v2/commands")) {
		f.Add(golden(f, "v1/snapshot")[head:], line[head:])
		f.Add(golden(f, "v2/snapshot")[head:], line[head:])
	}
	f.Fuzz(func(t *testing.T, state, command []byte) {
		s, err := DecodeState(seal(state))
		c, unread := DecodeCommand(seal(command))
		if err != nil || unread != nil {
			return
		}
		_ = s.Apply(s.Index+1, c, new(Changes))
		image := s.Image().Encode()
		again, err := DecodeState(image)
		require.NoError(t, err)
		require.Equal(t, image, again.Image().Encode())
		require.Equal(t, s.load, again.load)
		require.Equal(t, s.names, again.names)
	})
}

func FuzzJournal(f *testing.F) {
	var bodies []byte
	for line := range bytes.Lines(golden(f, "v2/copy")) {
		bodies = append(bodies, line[len(magic)+10:]...)
	}
	f.Add(bodies)
	f.Fuzz(func(t *testing.T, bodies []byte) {
		var sealed []byte
		for body := range bytes.Lines(bodies) {
			sealed = append(sealed, seal(body)...)
		}
		for _, data := range [][]byte{bodies, sealed} {
			if s, err := DecodeJournal(data); err == nil {
				_, err = DecodeState(s.Image().Encode())
				require.NoError(t, err)
			}
		}
	})
}
