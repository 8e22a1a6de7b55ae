package main

import (
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"
)

func TestMembersCountTogetherAcrossARestart(t *testing.T) {
	slog.SetLogLoggerLevel(slog.LevelError)
	synctest.Test(t, func(t *testing.T) {
		var out strings.Builder
		dir := t.TempDir()
		for range 2 {
			require.NoError(t, run(t.Context(), dir, &out))
		}
		require.Equal(t, "a counts 1\nb counts 2\nc counts 3\na counts 4\nb counts 5\nc counts 6\n", out.String())
	})
}
