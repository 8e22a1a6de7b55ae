package sim

import (
	"flag"
	"fmt"
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/sim/record"
)

var tracesFlag = flag.String("traces", "", "the file to which TestTraces writes")

// TestTraces writes a line for each seed, with the hash of its events. .ci/traces compares the
// lines of two commits. It copies this file into the older one, so use only what that has.
func TestTraces(t *testing.T) {
	if *tracesFlag == "" {
		t.Skip("it is a part of .ci/traces")
	}
	require.Positive(t, *seedsFlag, "say with -seeds how many")
	var lines []byte
	for _, r := range runSeeds(*fromFlag, *seedsFlag, func(*record.Failure) {}) {
		lines = fmt.Appendf(lines, "%d %016x %d events", r.Seed, r.Hash, r.Events)
		if r.Failure != nil {
			lines = fmt.Appendf(lines, " violates %s", r.Failure.Invariant)
		}
		lines = append(lines, '\n')
	}
	require.NoError(t, os.WriteFile(*tracesFlag, lines, 0o600))
}
