package core

import (
	"errors"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/core/metadata"
	"github.com/jraft-go/jraft/raft"
)

func acceptCommand([]byte, string, uint32) error { return nil }

func TestConflictingMemberStoresEntriesButAppliesNone(t *testing.T) {
	errConflict := errors.New("another index")
	c := newClusterOf(t, func(o *Options) {
		o.Schema, o.CheckCommand = string(o.ID), acceptCommand
		if o.ID == "c" {
			o.CheckProgram = func(*raft.Configuration) error { return errConflict }
		}
	}, "a", "b", "c")
	a, canary := c.elect("a"), c.member("c")
	c.pass(3 * testElection)

	a.propose("1")
	c.pass(3 * testHeartbeat)

	require.Equal(t, a.index(), canary.log.Commit())
	require.Less(t, canary.log.Dispatched(), a.index())
	require.Empty(t, metadata.SchemaOf(a.configuration(), "c"))
	require.ErrorIs(t, canary.FinalConflict(), errConflict)
	require.NoError(t, a.FinalConflict())
}

func TestLargeSchemaIsReportedOnlyWhereItFits(t *testing.T) {
	large := strings.Repeat("x", 16_000)
	for name, test := range map[string]struct {
		maxEntryBytes int
		want          string
	}{
		"three releases fit": {0, large + "c"},
		"small messages":     {64 << 10, "short"},
	} {
		t.Run(name, func(t *testing.T) {
			c := newClusterOf(t, func(o *Options) {
				o.Schema, o.ShortSchema, o.CheckCommand = large+string(o.ID), "short", acceptCommand
				o.MaxEntryBytes = test.maxEntryBytes
			}, "a", "b", "c")
			a := c.elect("a")

			c.pass(3 * testElection)

			require.True(t, test.want == metadata.SchemaOf(a.configuration(), "c"))
		})
	}
}
