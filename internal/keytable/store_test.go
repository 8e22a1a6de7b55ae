package keytable

import (
	"bufio"
	"bytes"
	"testing"

	"github.com/stretchr/testify/require"
)

// use passes a command with a key through s. It returns nil if the command runs, and otherwise the store's reply.
func use(s *Store, key byte, now, expires int64) []byte {
	c := &Call{Keyed: true, Expires: expires,
		Limits: Limits{Keep: 60_000, Keys: 2, ResultBytes: 100}}
	s.Advance(c, now)
	reply := s.Answer(c, NewRecord(Hash{key}, Hash{}, now))
	if reply == nil {
		s.Add(c, NewRecord(Hash{key}, Hash{}, now), string([]byte{replyResult, key}))
	}
	return reply
}

func TestForkKnowsTheKeysAndLeavesThemAlone(t *testing.T) {
	var s Store
	use(&s, 1, 0, 0)

	fork := s.Fork()
	require.NotNil(t, use(&fork, 1, 1, 0))
	require.Nil(t, use(&fork, 2, 1, 0))
	require.Nil(t, use(&fork, 1, 70_000, 0), "the key has expired")

	require.Equal(t, []byte{replyResult, 1}, use(&s, 1, 2, 0))
	require.Nil(t, use(&s, 2, 2, 0))
}

func TestExpiringKeysHaveTheirOwnQuotaAndSurviveASnapshot(t *testing.T) {
	var s Store
	use(&s, 1, 0, 0)
	use(&s, 2, 0, 0)
	require.EqualValues(t, ReplyFull, use(&s, 3, 0, 0)[0])
	require.Nil(t, use(&s, 3, 0, 5000))

	var b bytes.Buffer
	w := bufio.NewWriter(&b)
	s.Save().Write(w)
	require.NoError(t, w.Flush())
	restored, err := Read(bufio.NewReader(&b), s.UsesExpiry())

	require.NoError(t, err)
	require.Equal(t, []byte{replyResult, 3}, use(&restored, 3, 4000, 5000))
	require.EqualValues(t, ReplyExpired, use(&restored, 3, 20_000, 5000)[0])
}
