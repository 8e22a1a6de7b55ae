package main

import (
	"io"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// TestMain lets the test binary serve as the child processes.
func TestMain(m *testing.M) {
	if len(os.Args) == 2 && os.Args[1] == hostCommand {
		main()
		return
	}
	m.Run()
}

// The run fails unless every group takes a command on every Host after each stall.
func TestEveryStall(t *testing.T) {
	var out strings.Builder
	dir := t.TempDir()
	args := []string{"-groups", "3", "-commands", "6", "-pause", "20ms", "-election", "500ms", "-dir", dir}
	require.NoError(t, run(args, nil, &out, io.Discard))
	for _, part := range parts {
		for _, role := range roles {
			require.Regexp(t, `\| `+part+` \| `+role+`( \| \d+){4} \|`, out.String())
		}
	}
	left, err := os.ReadDir(dir)
	require.NoError(t, err)
	require.Empty(t, left)
}

func TestUnknownPartIsRefused(t *testing.T) {
	require.ErrorContains(t, run([]string{"-parts", "disc"}, nil, io.Discard, io.Discard), "-parts among [disk machines links logger]")
}
