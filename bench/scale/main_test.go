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

func TestLeaseReadsAreComparedWithThoseOfOneGroup(t *testing.T) {
	withGets := func(name string, leases bool, capacity float64) *row {
		return &row{name: name, deployment: &deployment{leases: leases}, samples: [2][]sample{{{capacity: 1000}}, {{capacity: capacity}}}}
	}

	text := table([]*row{withGets("a", false, 1000), withGets("b", false, 1200), withGets("c", true, 2000), withGets("d", true, 3000)})

	require.Regexp(t, `\| b .* 1\.0; 1\.2 \|\n\| c .* 1\.0; 1\.0 \|\n\| d .* 1\.0; 1\.5 \|\n`, text)
}

func TestEveryRowIsMeasured(t *testing.T) {
	slow.Test(t)
	o := options{processes: 3, groups: 2, clients: 2, rounds: 1, length: 50 * time.Millisecond, dir: t.TempDir(),
		reserve: func(n int) ([]string, error) { return launch.Addrs(t, n), nil }}
	var out strings.Builder

	require.NoError(t, run(t.Context(), &o, &out, io.Discard))

	for _, name := range []string{"one group", "the control", "a cluster", "GroupOf", "lease reads: one group", "lease reads: a cluster"} {
		require.Regexp(t, name+`[^|]*\| [1-9]\d*; [1-9]\d* µs \|.* \d+\.\d; \d+\.\d \|\n`, out.String())
	}
	left, _ := os.ReadDir(o.dir)
	require.Empty(t, left)
}
