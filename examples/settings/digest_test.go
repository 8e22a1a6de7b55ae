package main

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/fsm"
)

func TestDigestHasFixedBytes(t *testing.T) {
	digest, err := (&store{values: map[string]string{"b": "", "a": "1=\n"}}).Digest()
	require.NoError(t, err)
	require.Equal(t, fsm.Bytes("61=313d0a\n62=\n"), digest)
}
