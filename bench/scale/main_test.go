//go:build linux

package main

import (
	"io"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/launch"
	"github.com/jraft-go/jraft/internal/test/slow"
)

// TestMain makes the test's own binary the program of the servers.
func TestMain(m *testing.M) {
	if len(os.Args) > 1 && os.Args[1] == serveCommand {
		main()
	}
	os.Exit(m.Run())
}

func TestCapacityIsThatOfTheBusiestServer(t *testing.T) {
	before := []usage{{9 * time.Second, 500}, {time.Second, 0}}
	after := []usage{{10 * time.Second, 1500}, {3 * time.Second, 4000}}
	require.Equal(t, sample{micros: 3000, allocations: 5, capacity: 500}, newSample(1000, before, after))
}

func TestEveryRowIsMeasured(t *testing.T) {
	slow.Test(t)
	o := options{processes: 3, groups: 2, clients: 2, rounds: 1, length: 50 * time.Millisecond, dir: t.TempDir(),
		reserve: func(n int) ([]string, error) { return launch.Addrs(t, n), nil }}
	var out strings.Builder

	require.NoError(t, run(t.Context(), &o, &out, io.Discard))

	for _, name := range []string{"one group", "the control", "a cluster", "GroupOf"} {
		require.Regexp(t, name+`[^|]*\| [1-9]\d*; [1-9]\d* µs \|.* \d+\.\d; \d+\.\d \|\n`, out.String())
	}
	left, _ := os.ReadDir(o.dir)
	require.Empty(t, left)
}
