package careless

import (
	"flag"
	"log/slog"
	"maps"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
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
			if c.plays(&m) {
				all[c.name+"/"+m.name] = cell{&columns[i], &mistakes[j]}
			}
		}
	}
	return all
}

func TestCareless(t *testing.T) {
	slow.Test(t)
	cells := allCells()
	// The first call starts a goroutine that waits for the system. Within a cell, that would stop virtual time.
	signal.Notify(make(chan os.Signal, 1), syscall.SIGHUP)
	signal.Reset(syscall.SIGHUP)
	table.PlayIfChild(t, os.Exit, func(name, dir string, logger *slog.Logger) table.Result { return play(cells[name], dir, logger) })
	chosen := regexp.MustCompile(*cellsFlag)
	maps.DeleteFunc(cells, func(name string, _ cell) bool { return !chosen.MatchString(name) })
	require.NotEmpty(t, cells, "no cell matches -cells")
	if _, imports := cells["service/copy-of-backup"]; imports {
		t.Setenv(raftctlVariable, buildRaftctl(t))
	}
	var total table.Tally
	t.Cleanup(func() { t.Log(&total) })
	for _, name := range slices.Sorted(maps.Keys(cells)) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r, cost := table.PlayInChild(t, "TestCareless", name)
			verdict := "passed"
			for _, kind := range slices.Sorted(maps.Keys(r.Alarms)) {
				if e := excuseFor(name, kind); e != nil {
					verdict = "excused"
					t.Logf("%s, but GUARANTEES says: %s", kind, e.quote)
				} else {
					t.Errorf("%s: %s", kind, r.Alarms[kind])
				}
			}
			if t.Failed() {
				verdict = "failed"
				t.Logf("\n%s\nreplay: go -C test test ./careless -run TestCareless -v -logs -cells '^%s$'", strings.Join(r.Steps, "\n"), name)
			}
			t.Logf("%s %s; %s; %v of processor time", verdict, name, r.Summary, cost.Round(10*time.Millisecond))
			total.Add(verdict, cost)
		})
	}
}

func buildRaftctl(t *testing.T) (program string) {
	program = filepath.Join(t.TempDir(), "raftctl.exe")
	out, err := exec.Command("go", "build", "-buildvcs=false", "-ldflags=-s", "-o", program, "github.com/jraft-go/jraft/cmd/raftctl").CombinedOutput()
	require.NoError(t, err, "%s", out)
	return program
}
