package apply

import (
	"encoding/hex"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// inOrder is a command of the pipeline in session 1.
func inOrder(number, answered uint64, command string) message.Session {
	return message.Session{Op: message.SessionCommand, ID: sessionID(1), Number: number, Answered: answered, Command: []byte(command), InOrder: true}
}

func TestCommandBehindAGapIsRefusedAcrossSnapshots(t *testing.T) {
	m := &batchTape{}
	l := newSessionLog(t, m)
	l.apply(begin(1), call(1, 1, "a"), inOrder(2, 1, "b"))
	l.reload()

	got := l.apply(inOrder(4, 2, "d"), inOrder(5, 2, "e"))
	require.ErrorIs(t, got[0].err, ErrOutOfOrder)
	require.Equal(t, raft.NotAppended, raft.OutcomeOf(got[1].err))
	l.reload()

	got = l.apply(inOrder(3, 2, "c"), inOrder(3, 2, "c"), inOrder(4, 2, "d"), inOrder(5, 4, "e"), inOrder(4, 2, "d"))
	require.Equal(t, got[0], got[1])
	require.Equal(t, []string{"a", "b", "c", "d", "e"}, m.commands)
}

func TestPipelineAndOnceDoNotShareANumber(t *testing.T) {
	m := &batchTape{}
	l := newSessionLog(t, m)
	once := func(number uint64, command string) message.Session {
		c := inOrder(number, 0, command)
		c.InOrder = false
		return c
	}
	l.apply(begin(1), once(1, "a"), inOrder(2, 0, "b"), once(3, "c"))
	l.reload()

	for _, got := range l.apply(once(2, "other"), inOrder(3, 0, "other")) {
		require.ErrorIs(t, got.err, raft.ErrSessionExpired)
	}
	require.Equal(t, []string{"a", "b", "c"}, m.commands)
}

// TestTableAfterAPipelineGolden has version 4 of the table, which never changes.
func TestTableAfterAPipelineGolden(t *testing.T) {
	l := newSessionLog(t, &tape{result: func(string) any { return nil }})
	l.apply(begin(1), call(1, 1, "a"))
	require.EqualValues(t, sessionsVersion, l.a.sessions.encode()[0], "without a pipeline, release 16 reads the table")

	l.apply(inOrder(2, 1, "b"))
	require.Equal(t, "0401"+hex.EncodeToString([]byte(sessionID(1)))+"01"+"01"+"01"+"c4b080d2"+"0301"+"0100", hex.EncodeToString(l.a.sessions.encode()))

	l.apply(message.Session{Op: message.SessionEnd, ID: sessionID(1)})
	require.Equal(t, []byte{4}, l.a.sessions.encode())
	l.apply(keyed("k", "c"))
	require.Equal(t, []byte{4, 2}, l.a.sessions.encode()[:2])
	l.reload()
	require.True(t, l.a.sessions.hadPipeline)

	_, err := decodeSessions([]byte{4, 4}, sessionLimits)
	require.ErrorIs(t, err, raft.ErrCorrupt)
}

func TestTrialLeavesNoTraceOfAPipeline(t *testing.T) {
	table := newSessions(sessionLimits)
	table.begin()
	table.take(new(inOrder(2, 0, "b")))
	table.rollBack()
	require.Nil(t, table.encode())
}
