package matrix

import (
	"flag"
	"log/slog"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/test/internal/table"
)

var (
	cellsFlag    = flag.String("cells", "", "play the cells whose names match this regular expression, instead of those that have ever failed")
	unmendedFlag = flag.Bool("unmended", false, "also play the cells that are known to fail")
)

// TestMatrix plays each cell in a process of its own, because a cell may end with members that hang, or with a panic.
func TestMatrix(t *testing.T) {
	slow.Test(t)
	table.PlayIfChild(t, os.Exit, func(name, dir string, logger *slog.Logger) table.Result {
		return newWorld(cellsMatching("^" + regexp.QuoteMeta(name) + "$")[0], dir, logger).play()
	})
	chosen := pastFailures()
	if *cellsFlag != "" {
		chosen = cellsMatching(*cellsFlag)
	}
	require.NotEmpty(t, chosen, "no cell matches -cells")
	var total table.Tally
	t.Cleanup(func() { t.Log(&total) })
	for _, c := range chosen {
		t.Run(c.name(), func(t *testing.T) {
			if reason := whyUnmended(c); reason != "" && !*unmendedFlag {
				t.Skip(reason)
			}
			t.Parallel()
			r, cost := table.PlayInChild(t, "TestMatrix", c.name())
			verdict := judge(t, c, r)
			t.Logf("%s %s; %s; %v of processor time", verdict, c.name(), r.Summary, cost.Round(10*time.Millisecond))
			total.Add(verdict, cost)
		})
	}
}

// judge fails the test for each alarm that has no excuse, and returns "passed", "excused" or "failed".
func judge(t *testing.T, c cell, r table.Result) string {
	verdict := "passed"
	for _, kind := range slices.Sorted(maps.Keys(r.Alarms)) {
		e := excuseFor(c, kind, r.Alarms[kind])
		if e == nil {
			t.Errorf("%s: %s", kind, r.Alarms[kind])
			continue
		}
		verdict = "excused"
		t.Logf("%s, but %s says: %s", kind, e.page, e.quote)
	}
	if !t.Failed() {
		return verdict
	}
	t.Logf("\n%s\nreplay: go -C test test ./matrix -run TestMatrix -v -logs -unmended -cells '^%s$'", strings.Join(r.Steps, "\n"), c.name())
	return "failed"
}
