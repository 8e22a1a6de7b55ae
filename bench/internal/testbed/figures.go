// Package testbed has what the benchmarks share: certificates, the command line of etcd, and the format of figures.
package testbed

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// Median returns the median of the values, or 0 if there are none.
func Median(values []float64) float64 {
	if len(values) == 0 {
		return 0
	}
	sorted := slices.Sorted(slices.Values(values))
	return (sorted[(len(sorted)-1)/2] + sorted[len(sorted)/2]) / 2
}

// Thousands formats a count with commas.
func Thousands(n int64) string {
	if n < 1000 {
		return strconv.FormatInt(n, 10)
	}
	return fmt.Sprintf("%s,%03d", Thousands(n/1000), n%1000)
}

// TableRow returns one line of a table in Markdown.
func TableRow(cells ...string) string { return "| " + strings.Join(cells, " | ") + " |\n" }

// TableHeader returns the first two lines of such a table.
func TableHeader(cells ...string) string {
	return TableRow(cells...) + strings.Repeat("|---", len(cells)) + "|\n"
}
