package eventlog

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/raft"
)

// A consumer that has received a part of a command must get the rest, even if it now takes only whole commands.
func TestOnlyANewConsumerSkipsTheRestOfACommand(t *testing.T) {
	l := Log{limit: 1}
	for _, index := range []raft.Index{1, 1, 1, 2} {
		l.Append(index, time.Unix(1, 0), "", "")
	}
	l.Delivered("old", l.at(1))
	l.Trim()

	_, skips := l.WholeStart("old")
	require.False(t, skips)
	start, skips := l.WholeStart("new")
	require.True(t, skips)
	require.Equal(t, l.at(3), start)
}
