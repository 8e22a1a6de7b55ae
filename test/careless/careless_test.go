package careless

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

var cellsFlag = flag.String("cells", "", "play only the cells whose names match this regular expression")

type cell struct {
	column  *column
	mistake *mistake
}

func allCells() map[string]cell {
	all := map[string]cell{}
	for i, c := range columns {
		for j, m := range mistakes {
			all[c.name+"/"+m.name] = cell{&columns[i], &mistakes[j]}
		}
	}
	return all
}

func TestCareless(t *testing.T) {
	slow.Test(t)
	cells := allCells()
	table.PlayIfChild(t, os.Exit, func(name, dir string, logger *slog.Logger) table.Result { return play(cells[name], dir, logger) })
	chosen := regexp.MustCompile(*cellsFlag)
	maps.DeleteFunc(cells, func(name string, _ cell) bool { return !chosen.MatchString(name) })
	require.NotEmpty(t, cells, "no cell matches -cells")
	var total table.Tally
	t.Cleanup(func() { t.Log(&total) })
	for _, name := range slices.Sorted(maps.Keys(cells)) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r, cost := table.PlayInChild(t, "TestCareless", name)
			verdict := "passed"
			for _, kind := range slices.Sorted(maps.Keys(r.Alarms)) {
				verdict = "failed"
				t.Errorf("%s: %s", kind, r.Alarms[kind])
			}
			if t.Failed() {
				t.Logf("\n%s\nreplay: go -C test test ./careless -run TestCareless -v -logs -cells '^%s$'", strings.Join(r.Steps, "\n"), name)
			}
			t.Logf("%s %s; %s; %v of processor time", verdict, name, r.Summary, cost.Round(10*time.Millisecond))
			total.Add(verdict, cost)
		})
	}
}
