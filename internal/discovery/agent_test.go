package discovery

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/raft"
)

func agent(t *testing.T, r Record, saving error) *Agent {
	a, err := New(Options{
		Self: raft.Peer{ID: "a", Addr: "a:1"}, Expect: 1, Save: func(Record) error { return saving },
	}, r)
	require.NoError(t, err)
	return a
}

func TestOnlyTheChosenDirectoryFounds(t *testing.T) {
	for dir, want := range map[uint64][]raft.Peer{1: {{ID: "a", Addr: "a:1"}}, 3: nil} {
		a := agent(t, Record{ID: "a", Dir: dir, Chosen: []Founder{{"a", "a:1", 1}}}, nil)
		peers, ok := a.Settled()
		require.True(t, ok)
		require.Equal(t, want, peers)
	}
}

func TestNoPromiseWithoutTheDisk(t *testing.T) {
	full := errors.New("disk full")
	a := agent(t, Record{ID: "a"}, full)
	reply, err := a.Answer(Card{Record: Record{ID: "b"}, Expect: 1, Ballot: Ballot{N: 1}}, false)
	require.ErrorIs(t, err, full)
	require.Zero(t, reply.Promised)
}

func TestRefusesTwinsAndOtherLives(t *testing.T) {
	a := agent(t, Record{ID: "a", Dir: 1}, nil)
	require.NoError(t, a.Observe(Member{Configuration: raft.Configuration{Life: 4}, Commit: 2}))
	_, err := a.Answer(Card{Record: Record{ID: "a", Dir: 3}, Addr: "x:1", Running: true}, true)
	require.ErrorContains(t, err, "the same id")
	_, err = a.Answer(Card{Record: Record{ID: "b"}, Addr: "b:1", Life: 8, Running: true}, true)
	require.ErrorContains(t, err, "different groups")
	require.Empty(t, a.Applicants())
}

// stored is a record as it is on disks. Never edit it.
const stored = `JRJ1 c292ff93 {"id":"a","dir":1,"promised":{"n":3,"dir":5},` +
	`"accepted":{"n":2,"dir":1},"value":[{"id":"a","addr":"a:1","dir":1}],` +
	`"chosen":[{"id":"a","addr":"a:1","dir":1}],"exists":true}`

func TestStoredRecord(t *testing.T) {
	founders := []Founder{{"a", "a:1", 1}}
	got, err := Decode[Record]([]byte(stored))
	require.NoError(t, err)
	require.Equal(t, Record{"a", 1, Ballot{3, 5}, Ballot{2, 1}, founders, founders, true}, got)
	_, err = Decode[Record]([]byte("JRJ2" + stored[4:]))
	require.ErrorIs(t, err, raft.ErrFormat)
	for i := range stored {
		b := []byte(stored)
		b[i] ^= 1
		for _, damaged := range [][]byte{b, b[:i]} {
			_, err = Decode[Record](damaged)
			require.ErrorIs(t, err, raft.ErrCorrupt)
		}
	}
}

func FuzzDecode(f *testing.F) {
	f.Add([]byte(`{"addr":"a:1",` + stored[headBytes+1:]))
	f.Fuzz(func(t *testing.T, body []byte) {
		c, err := Decode[Card](append(head(body), body...))
		if err != nil {
			require.ErrorIs(t, err, raft.ErrCorrupt)
			return
		}
		a := agent(t, Record{ID: "a", Dir: 1}, nil)
		_, _ = a.Answer(c, true)
		_, err = Decode[Record](Encode(a.record))
		require.NoError(t, err, "no card makes an agent store what it can't read")
	})
}
