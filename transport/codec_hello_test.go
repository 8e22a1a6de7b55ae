package transport

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

func TestHelloKeepsItsDoubt(t *testing.T) {
	sent := raft.Message{Group: "g", From: "a", To: "b", Body: &message.Hello{Doubts: true}, Envelope: fullEnvelope}

	got, err := Decode(Encode(nil, &sent))

	require.NoError(t, err)
	require.Equal(t, sent.Body, got.Body)
}
