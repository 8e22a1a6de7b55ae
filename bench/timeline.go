package main

import (
	"bufio"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/jraft-go/jraft/bench/internal/testbed"
	"github.com/jraft-go/jraft/bench/internal/workload"
)

// timelineCell is the default workload of the -timeline benchmark: 64 clients write 128-byte commands.
const timelineCell = "128x64"

// longWrite is the latency above which a write counts as stalled.
const longWrite = 50 * time.Millisecond

// rounds are the timelines of one system under one load.
type rounds struct {
	name string
	all  []measurement
}

// roundsIn groups the measurements that have a timeline by system and load.
func roundsIn(all []measurement, prefix string) (found []rounds) {
	all = only(all, func(m measurement) bool { return len(m.Timeline) > 0 })
	for _, k := range keys(all) {
		found = append(found, rounds{prefix + k.system + ", " + k.cell.Label(), k.in(all)})
	}
	return found
}

// longest returns the longest latency of a round, in microseconds.
func longest(m measurement) (most float64) {
	for _, s := range m.Timeline {
		most = max(most, s.Max)
	}
	return most
}

// worst returns the round with the longest write.
func (r rounds) worst() series {
	m := slices.MaxFunc(r.all, func(a, b measurement) int {
		return cmp.Compare(longest(a), longest(b))
	})
	if len(r.all) == 1 {
		return series{r.name, m.Timeline}
	}
	return series{fmt.Sprintf("%s: the worst of %d rounds", r.name, len(r.all)), m.Timeline}
}

var latencyHead = fmt.Sprintf("| | median write, ms | "+
	"tenths of a second with a write above %d ms, in all rounds | "+
	"longest write, ms: median of the rounds | in each round |\n"+
	"|---|---|---|---|---|\n", longWrite.Milliseconds())

// row returns one row of the table whose header is latencyHead. It lists the longest write of every round, because a
// median hides rare pauses.
func (r rounds) row() string {
	var each []float64
	heldUp := 0
	for _, m := range r.all {
		each = append(each, longest(m))
		for _, s := range m.Timeline {
			if s.Max > workload.Micros(longWrite) {
				heldUp++
			}
		}
	}
	slices.Sort(each)
	var sorted []string
	for _, one := range each {
		sorted = append(sorted, fmt.Sprintf("%.0f", one/1000))
	}
	return fmt.Sprintf("| %s | %.2f | %d | %.0f | %s |\n", r.name, median(r.all, p50)/1000, heldUp,
		testbed.Median(each)/1000, strings.Join(sorted, ", "))
}

// latencies builds the -timeline report of latency over time. The "before" argument may name the JSON file of an
// earlier run, whose results are then shown first for comparison.
func latencies(before string, all []measurement, c circumstances) (section, error) {
	found := roundsIn(all, "")
	if before != "" {
		earlier, err := readLines(before)
		if err != nil {
			return section{}, err
		}
		found = append(roundsIn(earlier, "before: "), roundsIn(all, "after: ")...)
	}
	title := "Latency of writes, for each tenth of a second"
	text := c.String() + "\n![" + title + "](images/latency.svg)\n\n" + latencyHead
	var shown []series
	for _, r := range found {
		text += r.row()
		shown = append(shown, r.worst())
	}
	return section{name: "latency", text: text, picture: drawLatencies(title, shown)}, nil
}

// readLines reads the measurements from a file that was written with the -json flag.
func readLines(name string) (all []measurement, err error) {
	f, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	for lines := json.NewDecoder(bufio.NewReader(f)); ; {
		var m measurement
		if err := lines.Decode(&m); errors.Is(err, io.EOF) {
			return all, nil
		} else if err != nil {
			return nil, fmt.Errorf("%s: %w", name, err)
		}
		all = append(all, m)
	}
}
