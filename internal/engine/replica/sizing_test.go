package replica

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"sort"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/engine/retention"
	"github.com/jraft-go/jraft/internal/headroom"
	"github.com/jraft-go/jraft/internal/member"
	"github.com/jraft-go/jraft/internal/operate/room"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/snapshot"
)

// These tests read the formulas of docs/operate/SIZING.md, and compare them with the thresholds that a member uses.

const (
	oneInMemory  = "one group, in memory"
	oneOnDisk    = "one group, on disk"
	manyInMemory = "many groups, in memory"
	manyOnDisk   = "many groups, on disk"
)

func TestSizingOfTheDisk(t *testing.T) {
	keep := int64(snapshot.Policy{}.WithDefaults().Keep)
	forStateSizes(t, func(t *testing.T, page sizingPage) {
		for _, kind := range []string{oneInMemory, oneOnDisk, manyInMemory, manyOnDisk} {
			use, copies := retention.Disk{StateBytes: page.state}, keep+1
			if kind == oneOnDisk || kind == manyOnDisk {
				use.HasStore, copies = true, copies+1
			}
			limits := use.Limits(time.Now(), 0)
			require.Equal(t, copies*page.state, page.bytes("copies of the state", kind), kind)
			require.Equal(t, limits.Bytes, page.bytes("archive", kind), kind)
			require.Equal(t, limits.MinFree, page.bytes("reserve", kind), kind)

			sum := copies*page.state + page.bytes("log", kind) + limits.Bytes + limits.MinFree
			require.GreaterOrEqual(t, page.bytes(kind, "disk"), sum+sum/10, "%s: the recommended disk loses the archive", kind)
		}
	})
}

func TestSizingOfTheLog(t *testing.T) {
	policy := snapshot.Policy{}.WithDefaults()
	forStateSizes(t, func(t *testing.T, page sizingPage) {
		partlyUsed := page.evaluate(submatch(t, page.text, `plus (\d+ MiB) for files`))
		for _, kind := range []string{oneInMemory, oneOnDisk} {
			betweenSnapshots := (page.bytes("log", kind) - partlyUsed) / int64(policy.Keep)
			for seed := range uint64(100) {
				schedule := member.NewSaveSchedule(policy, kind == oneOnDisk, seed, 0, raft.SnapshotMeta{Bytes: page.state})
				schedule.Applied(1, betweenSnapshots)
				require.True(t, schedule.Due(0), "%s: the log outgrows its formula", kind)
			}
		}
	})
}

func TestSizingOfAShortDisk(t *testing.T) {
	const column = "when the free space is below"
	forStateSizes(t, func(t *testing.T, page sizingPage) {
		use := retention.Disk{StateBytes: page.state, Free: page.bytes("`disk-low`", column)}
		require.Empty(t, use.Warning())
		use.Free--
		require.NotEmpty(t, use.Warning())

		disk := room.Disk{States: page.state, Free: page.bytes("balancing", "the disk needs")}
		require.True(t, disk.IsAmple(room.Need{}))
		require.Greater(t, disk.Free, use.Free, "balancing would cause the warning")
		disk.Free--
		require.False(t, disk.IsAmple(room.Need{}))

		// The log's room is half of the free space.
		logRoom := page.evaluate(submatch(t, repositoryFile(t, "deploy/chart/alerts.yml"), `jraft_log_room_bytes\) < (\d+)`))
		require.Equal(t, 2*logRoom, page.bytes("`RaftDisk`", column))
		require.Greater(t, use.MinFree(), 2*logRoom+page.bytes("sender of a restore", column), "a restore would fire the alert")
	})
}

func TestSizingOfTheMemory(t *testing.T) {
	forStateSizes(t, func(t *testing.T, page sizingPage) {
		sizes := page.formulas(oneInMemory, "memory")
		use := headroom.Use{Live: 3 * page.state, GCPercent: 100, GoLimit: headroom.Unlimited, CgroupLimit: sizes[0]}
		require.Empty(t, use.Warning(headroom.Unlimited))
		use.GoLimit, use.CgroupLimit = sizes[1]*9/10, sizes[1]
		require.Empty(t, use.Warning(headroom.Unlimited))
	})
}

func TestSizingOfTheMemoryWarning(t *testing.T) {
	const percent = 100 << 20
	page := readSizing(t)
	for row, use := range map[string]headroom.Use{
		"`GOMEMLIMIT`": {GCPercent: 100, GoLimit: 100 * percent, CgroupLimit: headroom.Unlimited},
		"the cgroup's": {GCPercent: 100, GoLimit: headroom.Unlimited, CgroupLimit: 100 * percent},
	} {
		for column, maxState := range map[string]int64{"warns when": headroom.Unlimited, "if the group's": 0} {
			firstLow := sort.Search(100, func(share int) bool {
				use.Live = int64(share) * percent
				return use.Low(maxState)
			})
			require.Regexp(t, fmt.Sprintf("^%d%%", firstLow-1), page.cell(row, column))
		}
	}
}

func TestSizingExamples(t *testing.T) {
	page := readSizing(t)
	examples := regexp.MustCompile(`(\d+ GiB) for a state of (\d+ .iB)`).FindAllStringSubmatch(page.text, -1)
	require.NotEmpty(t, examples)
	for _, example := range examples {
		page.state = page.evaluate(example[2])
		needed := max(page.bytes(oneInMemory, "disk"), page.bytes(oneOnDisk, "disk"))
		require.GreaterOrEqual(t, page.evaluate(example[1]), needed, example[0])
	}
	volume := submatch(t, repositoryFile(t, "deploy/chart/values.yaml"), `(?m)^  size: (\d+)Gi`)
	require.Equal(t, volume, submatch(t, page.text, `Helm chart has (\d+) GiB`))
}

// sizingPage evaluates the formulas of the manual for one size of the state.
type sizingPage struct {
	t *testing.T
	// text is the page, with each link reduced to its text.
	text  string
	state int64
}

func readSizing(t *testing.T) sizingPage {
	link := regexp.MustCompile(`\[([^]]*)\]\([^)]*\)`)
	text := repositoryFile(t, "docs/operate/SIZING.md")
	return sizingPage{t: t, text: link.ReplaceAllString(text, "$1")}
}

func forStateSizes(t *testing.T, test func(*testing.T, sizingPage)) {
	for _, size := range []string{"1 MiB", "64 MiB", "1 GiB", "500 GiB"} {
		t.Run(size, func(t *testing.T) {
			page := readSizing(t)
			page.state = page.evaluate(size)
			test(t, page)
		})
	}
}

// cell returns the first cell whose row's label contains row, and whose column's heading begins with column.
func (p sizingPage) cell(row, column string) string {
	for table := range strings.SplitSeq(p.text, "\n\n") {
		lines := strings.Split(table, "\n")
		i := slices.IndexFunc(strings.Split(lines[0], "|"), func(s string) bool { return strings.HasPrefix(s, " "+column) })
		for _, line := range lines[1:] {
			if cells := strings.Split(line, "|"); i > 1 && i < len(cells) && strings.Contains(cells[1], row) {
				return strings.TrimSpace(cells[i])
			}
		}
	}
	p.t.Fatalf("the manual has no table with the row %q and the column %q", row, column)
	return ""
}

// formulas returns the values of the formulas in a cell.
func (p sizingPage) formulas(row, column string) (values []int64) {
	for _, m := range regexp.MustCompile("`(\\d[^`]*)`").FindAllStringSubmatch(p.cell(row, column), -1) {
		values = append(values, p.evaluate(m[1]))
	}
	require.NotEmpty(p.t, values, "the row %q has no formula for %q", row, column)
	return values
}

func (p sizingPage) bytes(row, column string) int64 { return p.formulas(row, column)[0] }

// evaluate computes a sum of products, such as "352 MiB + 2.5 S".
func (p sizingPage) evaluate(formula string) (sum int64) {
	names := map[string]float64{"MiB": 1 << 20, "GiB": 1 << 30, "S": float64(p.state), "L": 2.5 * float64(p.state), "N": 0}
	for term := range strings.SplitSeq(formula, "+") {
		product := 1.0
		for word := range strings.FieldsSeq(term) {
			factor, err := strconv.ParseFloat(word, 64)
			if err != nil {
				require.Contains(p.t, names, word, formula)
				factor = names[word]
			}
			product *= factor
		}
		sum += int64(product)
	}
	return sum
}

func repositoryFile(t *testing.T, path string) string {
	text, err := os.ReadFile("../../../" + path)
	require.NoError(t, err)
	return strings.ReplaceAll(string(text), "\r\n", "\n")
}

func submatch(t *testing.T, text, pattern string) string {
	m := regexp.MustCompile(pattern).FindStringSubmatch(text)
	require.NotNil(t, m, "nothing matches %s", pattern)
	return m[1]
}
