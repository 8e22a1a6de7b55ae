package typed

import (
	"encoding/hex"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/typed/internal/eventlog"
)

func sampleLog() []byte {
	var l Log[string]
	l.SetLimit(150)
	for i, key := range []string{"a", "b", "c"} {
		l.Append(raft.Entry{Index: raft.Index(7 + i), Time: time.Unix(1e9, 0)}, key, "v")
	}
	receipt{Deliveries: map[string]Cursor{"hook": cursorOf(slices.Collect(l.events.All)[1].End)}}.apply(&l.events)
	return l.events.Encode()
}

func TestFormatOfALog(t *testing.T) {
	require.Equal(t, "0196010193c9b5e39dd4b8b25e430104686f6f6b02"+
		"08808090bbbad6adf00d016202a176"+"09808090bbbad6adf00d016302a176",
		hex.EncodeToString(sampleLog()))
}

// A reader on a process with an earlier program may be sent such an event.
func TestEventIsNotDecodedWithoutOneOfItsFields(t *testing.T) {
	type payment struct{ Euros int }
	type state struct{ Payments Log[payment] }
	f := Feed(New[state](), "payments", func(s *state) *Log[payment] { return &s.Payments })
	_, err := f.decode([]Event[[]byte]{{Value: []byte("\x81\xa5Cents\x05")}}, "")
	require.ErrorIs(t, err, raft.ErrFormat)
	require.ErrorContains(t, err, `has no field "Cents"`)
}

func TestRewriteLeavesAPinnedLogAndAllCursorsAlone(t *testing.T) {
	var l Log[string]
	require.NoError(t, l.UnmarshalBinary(sampleLog()))
	end, pinned := l.End(), l.events
	l.Rewrite(func(key string, value *string) { *value += key })
	require.Equal(t, sampleLog(), pinned.Encode())
	require.Equal(t, end, l.End())
	require.Equal(t, maps.Collect(pinned.Consumers), maps.Collect(l.events.Consumers))
	require.Equal(t, "\xa2vc", slices.Collect(l.events.All)[1].Value)
	again, err := eventlog.Decode(l.events.Encode())
	require.NoError(t, err)
	require.Equal(t, l.events, again, "a member that restores it counts the same bytes")
}
