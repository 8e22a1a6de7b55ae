package raft_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/raft"
)

// U+E0080 is unassigned, and stands for a letter that only a later version of Go knows.
func TestStoredLabelIsCheckedOnlyForSizeAndUTF8(t *testing.T) {
	decode := func(value string) error {
		_, err := raft.DecodeConfiguration(1, raft.EncodeConfiguration(raft.Configuration{
			Voters:       []raft.Peer{{ID: "a", Addr: "a:7000"}},
			Descriptions: []raft.Description{{ID: "a", Labels: map[string]string{"team": value}}},
		}))
		return err
	}
	require.NoError(t, decode("\U000E0080"))
	require.ErrorContains(t, decode("\xff"), "UTF-8")
	require.ErrorContains(t, decode(strings.Repeat("a", 512)), "the limit is 512")

	fresh := raft.Description{ID: "a", Labels: map[string]string{"team": "\U000E0080"}}
	require.ErrorContains(t, fresh.Validate(), "need printable text")
}
