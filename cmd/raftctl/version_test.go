package main

import (
	"fmt"
	"os"
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/envelope"
)

func TestVersionHasTheReleaseAndTheCommit(t *testing.T) {
	for module, about := range map[string]string{
		"v0.0.0-20261227105331-1db1b43d0a1b":         ", unreleased, commit 1db1b43d",
		"v0.2.1-0.20261227105331-1db1b43d0a1b+dirty": ", unreleased, commit 1db1b43d",
		"(devel)": ", unreleased",
		"v0.2.0":  "",
	} {
		want := fmt.Sprintf("%s (release %d%s)", module, envelope.Release, about)
		require.Equal(t, want, describeVersion(module))
	}
	require.Contains(t, ctl(t, 0, "--version"), fmt.Sprint(" (release ", envelope.Release))
}

func TestChangelogNumbersTheReleases(t *testing.T) {
	changelog, err := os.ReadFile("../../CHANGELOG.md")
	require.NoError(t, err)
	numbered := regexp.MustCompile(`(?m)^## .*[Rr]elease (\d+)`).FindAllSubmatch(changelog, -1)
	require.NotEmpty(t, numbered)
	for i, heading := range numbered {
		require.Equal(t, fmt.Sprint(envelope.Release-i), string(heading[1]))
	}
}
