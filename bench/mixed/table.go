package main

import (
	"fmt"
	"runtime"
	"time"

	"github.com/jraft-go/jraft/bench/internal/testbed"
)

const memory, fast, slow = "memory", "fast disk", "slow disk"

// row is a load whose rate is measured, and the queries that run beside it.
type row struct {
	state, name string
	call        call
	readers     int
	read        call
}

var rows = []row{
	{memory, "updates", (*group).update, 0, nil},
	{memory, "updates beside one report", (*group).update, 1, (*group).report},
	{memory, "updates beside 64 clients of gets", (*group).update, clients, (*group).get},
	{memory, "gets", (*group).get, 0, nil},
	{fast, "updates", (*group).update, 0, nil},
	{fast, "updates beside one report", (*group).update, 1, (*group).report},
	{fast, "updates beside 64 clients of gets", (*group).update, clients, (*group).get},
	{fast, "inserts", (*group).insert, 0, nil},
	{slow, "updates", (*group).update, 0, nil},
	{slow, "updates beside three clients of pages", (*group).update, 3, (*group).page},
	{slow, "inserts", (*group).insert, 0, nil},
}

func (b *benchmark) header() string {
	columns := []string{"state", "load", "per second", "p99, ms", "median of the queries beside it, ms"}
	text := fmt.Sprintf("%s records. Measured %s on %d processors with %s, in %d rounds of %v.",
		testbed.Thousands(int64(b.Records)), time.Now().Format(time.DateOnly), runtime.NumCPU(), runtime.Version(), b.rounds, b.Time)
	if len(b.programs) > 1 {
		columns, text = append(columns, "rate to the baseline's"), text+" The baseline's figures are in parentheses."
	}
	return text + "\n\n" + testbed.TableHeader(columns...)
}

// format returns the row's line. results has the rounds of this program, and perhaps those of the baseline.
func (r row) format(results [][]result) string {
	cell := func(figure func(result) float64) string {
		text := formatMedian(results[0], figure)
		if len(results) > 1 && text != "" {
			text += " (" + formatMedian(results[1], figure) + ")"
		}
		return text
	}
	cells := []string{r.state, r.name,
		cell(func(r result) float64 { return r.Calls.PerSecond }),
		cell(func(r result) float64 { return r.Calls.P99Millis }),
		cell(func(r result) float64 { return r.Beside.MedianMillis })}
	if len(results) > 1 {
		var ratios []float64
		for round, ours := range results[0] {
			ratios = append(ratios, ours.Calls.PerSecond/results[1][round].Calls.PerSecond)
		}
		cells = append(cells, fmt.Sprintf("%.2f", testbed.Median(ratios)))
	}
	return testbed.TableRow(cells...)
}

func formatMedian(rounds []result, figure func(result) float64) string {
	var values []float64
	for _, r := range rounds {
		values = append(values, figure(r))
	}
	switch median := testbed.Median(values); {
	case median == 0:
		return ""
	case median < 10:
		return fmt.Sprintf("%.1f", median)
	default:
		return testbed.Thousands(int64(median + 0.5))
	}
}
