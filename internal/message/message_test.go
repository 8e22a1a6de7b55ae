package message_test

import (
	"io"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

func TestRefusals(t *testing.T) {
	for number, want := range []error{nil, raft.ErrBusy, raft.ErrTooLarge, raft.ErrTermChanged,
		raft.ErrTransferring, raft.ErrCorrupt, raft.ErrNotAllowed, raft.ErrDiskFull} {
		r := message.Refusal(number)
		require.Equal(t, want, r.Err())
		require.Equal(t, r, message.RefusalOf(want))
	}
	require.Error(t, message.Refusal(255).Err(), "a reason not known is a refusal all the same")
	require.Equal(t, message.RefusedSender, message.RefusalOf(&raft.Error{Err: raft.ErrNotAllowed}))
	require.Equal(t, message.RefusedBusy, message.RefusalOf(io.EOF))
}

func TestBulk(t *testing.T) {
	for name, c := range map[string]struct {
		body raft.Body
		bulk bool
	}{
		"entries":      {&message.AppendEntries{Entries: make([]raft.Entry, 1)}, true},
		"no entries":   {&message.AppendEntries{}, true},
		"propose":      {&message.Propose{}, true},
		"heartbeat":    {&message.Heartbeat{}, false},
		"vote":         {&message.RequestVote{}, false},
		"append reply": {&message.AppendEntriesReply{}, false},
	} {
		require.Equal(t, c.bulk, c.body.Bulk(), name)
	}
}
