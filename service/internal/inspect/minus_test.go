package inspect

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/typed"
)

type row struct {
	ID    int64 `json:"id"`
	Count int   `json:"count"`
}

// ledger has the same records in each kind of collection.
type ledger struct {
	Seed  uint64
	Books struct{ Sorted typed.Map[int64, int] }
	Plain map[int64]int
	Rows  []row
	// Counts has duplicates.
	Counts []int
}

// rowsOf returns random records, whose keys sort differently as text, and are partly equal as floating-point numbers.
func rowsOf(seed uint64) map[int64]int {
	random, rows := rand.New(rand.NewPCG(seed, 0)), map[int64]int{}
	for range seed % 4 * 15 {
		rows[[]int64{-3, 7, 9e18}[random.IntN(3)]+random.Int64N(6)] = random.IntN(2)
	}
	return rows
}

func fillLedger(l *ledger, _ raft.Entry, seed uint64) (bool, error) {
	for id := range l.Plain {
		l.Books.Sorted.Delete(id)
	}
	l.Seed, l.Plain, l.Rows, l.Counts = seed, rowsOf(seed), nil, nil
	for _, id := range slices.Backward(slices.Sorted(maps.Keys(l.Plain))) {
		l.Books.Sorted.Set(id, l.Plain[id])
		l.Rows, l.Counts = append(l.Rows, row{id, l.Plain[id]}), append(l.Counts, l.Plain[id])
	}
	return true, nil
}

func ledgerMinus(seed, otherSeed uint64) []string {
	lines := []string{fmt.Sprintf(`{"field":"Seed","other":"different","value":%d}`, seed)}
	others, spare := rowsOf(otherSeed), map[int]int{}
	for _, count := range others {
		spare[count]++
	}
	for id, count := range rowsOf(seed) {
		spare[count]--
		if spare[count] < 0 {
			lines = append(lines, fmt.Sprintf(`{"field":"Counts","other":"absent","value":%d}`, count))
		}
		how := "different"
		if other, has := others[id]; !has {
			how = "absent"
		} else if other == count {
			continue
		}
		for field, value := range map[string]string{
			"Books.Sorted": fmt.Sprint(count), "Plain": fmt.Sprint(count), "Rows": fmt.Sprintf(`{"id":%d,"count":%d}`, id, count),
		} {
			lines = append(lines, fmt.Sprintf(`{"field":%q,"key":"%d","other":%q,"value":%s}`, field, id, how, value))
		}
	}
	return lines
}

func TestMinusPrintsExactlyWhatTheOtherStateLacks(t *testing.T) {
	slow.Test(t)
	synctest.Test(t, func(t *testing.T) {
		app, dir := typed.New[ledger](typed.NoRollback()), t.TempDir()
		fill := typed.Command(app, "fill", fillLedger)
		n := start(t, app, dir)
		var after []raft.Index
		var files []string
		for seed := range uint64(12) {
			after, files = append(after, do(t, n, fill.Encode(seed))+1), append(files, fileWith(t, backUp(t, n)))
		}
		require.NoError(t, n.Stop(t.Context()))
		printed := func(args ...any) []string {
			o := inspectWith(app, nil, append([]any{"state", "--key=id"}, args...)...)
			require.NoError(t, o.err)
			require.NotContains(t, o.stderr, "warning")
			return strings.Fields(o.stdout)
		}

		for i := range files {
			for j := range files {
				var want []string
				if i != j {
					want = ledgerMinus(uint64(i), uint64(j))
				}
				require.ElementsMatch(t, want, printed(files[i], "--minus", files[j]), "seeds %d and %d", i, j)
			}
		}
		require.ElementsMatch(t, ledgerMinus(3, 5), printed(dir, "--before", after[3], "--minus", after[5], "--base", files[1]))
		require.ElementsMatch(t, ledgerMinus(2, 11), printed(files[2], "--minus", dir))
		require.Contains(t, inspectWith(app, nil, "state", files[3], "--minus", files[2], "--key=typo").stderr, `"Rows" is a slice`)

		for want, args := range map[string][]any{
			"needs --minus":     {dir, "--key=id"},
			"excludes --backup": {dir, "--minus=3", "--backup=-"},
			"only once":         {dir, "--minus=3", "--base=-"},
			"its log ends":      {dir, "--minus=999"},
			"and no log":        {files[1], "--minus=3"},
		} {
			o := inspectWith(app, nil, append([]any{"state"}, args...)...)
			require.ErrorContains(t, o.err, want)
			require.Empty(t, o.stdout)
		}
	})
}

func TestMinusOnDisk(t *testing.T) {
	slow.Test(t)
	s := startOnDisk(t, shortLog)
	_, cup := s.stopAfterTwoMarks()

	o := s.onDisk("state", s.dir, "--minus", cup, "--base", t.TempDir())

	require.NoError(t, o.err)
	require.Equal(t, `{"field":"Stock","key":"cup","other":"absent","value":1}`+"\n", o.stdout)
}
