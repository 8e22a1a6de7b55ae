package main

import (
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestLongDemo(t *testing.T) {
	if os.Getenv("JRAFT_LONG") != "1" {
		t.Skip("builds the server, and runs six processes: set JRAFT_LONG=1")
	}
	var out strings.Builder
	require.NoError(t, run(t.Context(), &out, false), &out)
	require.Contains(t, out.String(), "n6 west")
	require.Contains(t, out.String(), "Every job was enqueued exactly once")
}

// The server claims that sharding has not changed the application.
func TestTheQueueIsThatOfTheTutorial(t *testing.T) {
	tutorial, err := os.ReadFile("../queue/queue.go")
	require.NoError(t, err)
	own, err := os.ReadFile("server/queue.go")
	require.NoError(t, err)
	_, want, _ := strings.Cut(string(tutorial), "type Queue struct")
	require.NotEmpty(t, want)
	require.Contains(t, string(own), want)
}
