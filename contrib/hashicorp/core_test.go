package raft

// Only this file may import the library's internal packages. The module check leaves it out when it runs the tests under
// the import path of hashicorp/raft.

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/message"
)

func TestConstantsAreThoseOfTheCore(t *testing.T) {
	require.Equal(t, message.PortableLife, portableLife)
	require.Equal(t, message.ForeignIncarnation, foreignIncarnation)
}
