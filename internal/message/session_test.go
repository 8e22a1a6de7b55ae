package message_test

import (
	"bytes"
	"encoding/hex"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

const sessionID = raft.SessionID("0123456789abcdef")

// TestSessionGolden is the format of version 1, which never changes.
func TestSessionGolden(t *testing.T) {
	s := message.Session{Op: message.SessionCommand, ID: sessionID, Number: 1<<32 + 2, Answered: 1,
		Command: []byte("end")}
	require.Equal(t, "03"+hex.EncodeToString([]byte(sessionID))+"0200000001000000"+
		"0100000000000000"+"656e64", hex.EncodeToString(s.Append(nil)))
}

func TestCommandInOrderGolden(t *testing.T) {
	s := message.Session{Op: message.SessionCommand, ID: sessionID, Number: 3, Answered: 1, Command: []byte("end"), InOrder: true}
	require.Equal(t, "06"+hex.EncodeToString([]byte(sessionID))+"0300000000000000"+"0100000000000000"+"656e64", hex.EncodeToString(s.Append(nil)))
	decoded, err := message.DecodeSession(s.Append(nil))
	require.NoError(t, err)
	require.Equal(t, s, decoded)
}

func TestSessionMalformed(t *testing.T) {
	for what, s := range map[string]message.Session{
		"number 0":           {Op: message.SessionCommand, ID: sessionID},
		"answered":           {Op: message.SessionCommand, ID: sessionID, Number: 2, Answered: 2},
		"first in order":     {Op: message.SessionCommand, ID: sessionID, Number: 1, InOrder: true},
		"key in order":       {Op: message.SessionCommand, ID: message.KeyID("k"), Number: 2, InOrder: true},
		"begin with number":  {Op: message.SessionBegin, ID: sessionID, Number: 1},
		"end with a command": {Op: message.SessionEnd, ID: sessionID, Command: []byte("x")},
		"short":              {Op: message.SessionEnd, ID: sessionID[1:]},
	} {
		_, err := message.DecodeSession(s.Append(nil))
		require.ErrorIs(t, err, raft.ErrCorrupt, what)
	}
	_, err := message.DecodeSession(make([]byte, message.SessionHead))
	require.Error(t, err)
	require.NotErrorIs(t, err, raft.ErrCorrupt, "it may be of a later version")
}

// FuzzDecodeSession: what decodes encodes to the same bytes.
func FuzzDecodeSession(f *testing.F) {
	for _, s := range []message.Session{
		{Op: message.SessionBegin, ID: sessionID}, {Op: message.SessionEnd, ID: sessionID},
		{Op: message.SessionCommand, ID: sessionID, Number: 3, Answered: 1, Command: []byte("x")},
		{Op: message.SessionCommand, ID: sessionID, Number: 3, Answered: 1, InOrder: true},
		{Op: message.SessionKeyed, ID: message.KeyID("k"), Expires: 7, Command: []byte("x")},
		{Op: message.SessionKeyed, ID: message.KeyID("k"), Request: message.RequestHash("k", nil)},
	} {
		f.Add(s.Append(nil))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		s, err := message.DecodeSession(b)
		if err != nil {
			require.Zero(t, s)
			return
		}
		want := bytes.Clone(b)
		if s.Op == message.SessionKeyed {
			want[25] = 1 // old entries have 0
		}
		require.Equal(t, want, s.Append(nil))
	})
}
