package mesh

import (
	"bytes"
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/raft"
)

func decodeIntroducing(text string) ([]introduction, error) {
	ping := introducing(flagPing, text)
	frame, f := ping.Append(nil), Incoming{}
	err := f.Decode(bytes.NewReader(frame), len(frame))
	return f.introductions, err
}

func TestLongestIntroductionsFitIntoAPing(t *testing.T) {
	id := strings.Repeat("x", raft.MaxIDBytes)
	list := slices.Repeat([]introduction{{raft.GroupID(id), raft.PeerID(id), math.MaxUint64}}, maxIntroductions)
	got, err := decodeIntroducing(formatIntroductions(list))
	require.NoError(t, err)
	require.Equal(t, list, got)
}

func TestIntroductionsKeepTheirFormat(t *testing.T) {
	got, err := decodeIntroducing("a/n1/ff b//0 c/n1 d/n?/0 e/[::1]:7/1/later")
	require.NoError(t, err)
	require.Equal(t, []introduction{{"a", "n1", 255}, {"b", "", 0}, {"e", "[::1]:7", 1}}, got)
}

func FuzzIntroductions(f *testing.F) {
	f.Add("a/n1/ff b//0")
	f.Fuzz(func(t *testing.T, text string) {
		require.LessOrEqual(t, len(parseIDs(text)), maxListedIDs)
		list, err := decodeIntroducing(text)
		if err != nil {
			require.ErrorIs(t, err, raft.ErrCorrupt)
			return
		}
		again, err := decodeIntroducing(formatIntroductions(list))
		require.NoError(t, err)
		require.Equal(t, list, again)
	})
}
