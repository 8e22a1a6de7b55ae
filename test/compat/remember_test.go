package compat

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// TestLongRememberedCommit lets the last release without RememberCommit continue in the directories of a member and of a
// Host that have used the option. The index that it leaves behind is outdated, but still true.
func TestLongRememberedCommit(t *testing.T) {
	long(t)
	withOnce.skipIfOld(t)
	old := stored(withOnce.source(t).buildTestdata(t, ".", "remember"))
	current := stored(checkout(t).buildTestdata(t, ".", "remember"))
	dir := t.TempDir()

	current.run(t, dir, "write")
	old.run(t, dir, "write")
	require.Equal(t, []string{"10", "10"}, current.run(t, dir, "read"))
	current.run(t, dir, "write")
	require.Equal(t, []string{"30", "30"}, current.run(t, dir, "read"))
}
