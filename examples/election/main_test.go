package main

import (
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"
)

func TestAnotherMemberTakesOver(t *testing.T) {
	slog.SetLogLoggerLevel(slog.LevelError)
	synctest.Test(t, func(t *testing.T) {
		var out strings.Builder
		require.NoError(t, run(t.Context(), t.TempDir(), &out))
		first, second, _ := strings.Cut(out.String(), " leads, and stops\n")
		require.Regexp(t, "^[abc] takes over\n$", second)
		require.NotEqual(t, first, second[:1])
	})
}
