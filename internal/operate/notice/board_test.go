package notice

import (
	"fmt"
	"math/rand/v2"
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/raft"
)

func process(id raft.PeerID, s State, seq uint64) Board {
	return Board{Processes: []Process{{id, s, seq}}}
}

func TestNewerNoticeCountsUnlessTheProcessIsRetired(t *testing.T) {
	drained := process("a", Drained, 2)
	require.Equal(t, Drained, drained.Merge(process("a", Active, 1)).State("a"))
	require.Equal(t, Drained, drained.Merge(process("a", Active, 2)).State("a"))
	require.Equal(t, Active, drained.Merge(process("a", Active, drained.Next())).State("a"))
	require.Equal(t, Retired, process("a", Retired, 1).Merge(process("a", Active, 9)).State("a"))
	require.Equal(t, Active, drained.State("b"))
}

func TestOrderOfMergingDoesNotMatter(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 0))
	var notices []Board
	for range 40 {
		name := string(rune('a' + r.IntN(8)))
		notices = append(notices, process(raft.PeerID(name), states[r.IntN(5)/2], r.Uint64N(4)),
			Board{Deletions: []Deletion{{raft.GroupID(name), 1 + r.Uint64N(2), r.Uint64N(4)}}})
	}
	mergeAll := func() (b Board) {
		for _, i := range r.Perm(len(notices)) {
			b = b.Merge(notices[i])
		}
		return b
	}
	want := mergeAll()
	for range 20 {
		require.Equal(t, want, mergeAll())
	}
	part := notices[0].Merge(notices[1])
	require.Equal(t, want, part.Merge(want.Without(part)))
	require.True(t, want.Without(want).Empty())
}

func TestFullBoardForgetsTheOldest(t *testing.T) {
	var b Board
	for i := range uint64(MaxDeletions) {
		b.Deletions = append(b.Deletions, Deletion{raft.GroupID(fmt.Sprint("g", i)), 7, i + 1})
	}
	b = b.Merge(Board{Deletions: []Deletion{{"new", 7, b.Next()}}})
	require.Len(t, b.Deletions, MaxDeletions)
	require.True(t, b.Deleted("new", 7) && b.Deleted("g1", 7) && b.Names("g1"))
	require.False(t, b.Deleted("g0", 7) || b.Names("g0") || b.Deleted("new", 8))
}

var golden = Board{
	Processes: []Process{{"n1", Drained, 1}, {"n2", Retired, 2}, {"n3", Active, 4}},
	Deletions: []Deletion{{"acme", 1<<63 + 2, 5}},
}

func TestGoldenNotices(t *testing.T) {
	data, err := os.ReadFile("testdata/v1/notices")
	require.NoError(t, err)
	b, err := Decode(data)
	require.NoError(t, err)
	require.Equal(t, golden, b)
	require.Equal(t, string(data), string(Encode(golden)))

	for i := range data {
		data[i] ^= 1
		_, err := Decode(data)
		require.ErrorIs(t, err, raft.ErrCorrupt, i)
		data[i] ^= 1
	}
}

func sealed(body []byte) []byte {
	return fmt.Appendf(nil, "%s %08x %s", magic, raft.Checksum(body), body)
}

func TestLaterVersionIsNotReportedAsDamage(t *testing.T) {
	_, err := Decode(sealed([]byte("2 anything")))
	require.ErrorIs(t, err, raft.ErrFormat)
}

func FuzzDecode(f *testing.F) {
	f.Add(Encode(golden)[len(magic)+10:])
	f.Add([]byte(`1 {"processes":[{"id":"a","state":"gone"}]}`))
	f.Fuzz(func(t *testing.T, body []byte) {
		if b, err := Decode(sealed(body)); err == nil {
			again, err := Decode(Encode(b))
			require.NoError(t, err)
			require.Equal(t, b, again)
		}
	})
}
