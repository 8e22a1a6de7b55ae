package mesh

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/internal/net/mesh/meshtest"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

func TestMalformedFramesAreRefused(t *testing.T) {
	good := transport.Encode(nil, &meshtest.Heartbeat(1)[0])
	decode := func(frame []byte) (Incoming, error) {
		f := Incoming{MaxMessageBytes: DefaultMaxMessageBytes}
		err := f.Decode(bytes.NewReader(frame), len(frame))
		return f, err
	}
	repeat := func(message []byte, n int) []byte {
		return append([]byte{FrameVersion, 0}, bytes.Repeat(meshtest.Prefixed(message), n)...)
	}
	f, err := decode(append(repeat(nil, maxMalformed), meshtest.Prefixed(good)...))
	require.NoError(t, err, "a few are left out")
	require.Len(t, f.Msgs, 1)
	for _, bad := range [][]byte{nil, {9}, bytes.Repeat([]byte{1}, 40)} {
		f, err := decode(repeat(bad, 20_000))
		require.ErrorContains(t, err, "malformed")
		require.Equal(t, maxMalformed+1, f.malformed, "the rest is not looked at")
	}
	_, err = decode(repeat(good, frameBytes/len(good)+1))
	require.ErrorContains(t, err, "several messages")
}

func TestMessagesSurviveTheReuseOfMemory(t *testing.T) {
	var out Outgoing
	for i := range 3 {
		name := strings.Repeat(fmt.Sprint(i), 20)
		for _, body := range []raft.Body{
			&message.Heartbeat{Round: 1, Addr: name + name + name},
			&message.HeartbeatReply{Round: 2}, &message.ReadIndex{ID: 3},
			&message.Propose{Sender: 1, Seq: 1, Commands: []message.Command{{Data: []byte(name)}}},
		} {
			out.Msgs = append(out.Msgs, meshtest.MessageTo("g", body))
		}
	}
	frame := out.Append(nil)
	in := Incoming{MaxMessageBytes: 1 << 10}
	require.NoError(t, in.Decode(bytes.NewReader(frame), len(frame)))
	clear(frame)
	require.Equal(t, out.Msgs, in.Msgs)
}
