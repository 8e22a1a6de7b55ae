package compat

import (
	"cmp"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// This file draws and checks the attempts of imports. No draw depends on an answer, so a seed always takes the same steps.

// allRows has a digit for each row of an import.
const allRows = "01234"

// rows returns the rows of an import in the order of the log, each as often as it was applied.
func (l ledger) rows(name string) (rows string) {
	order := strings.Split(allRows, "")
	slices.SortFunc(order, func(a, b string) int { return cmp.Compare(l.Indexes[name+"/"+a], l.Indexes[name+"/"+b]) })
	for _, row := range order {
		rows += strings.Repeat(row, l.Counts[name+"/"+row])
	}
	return rows
}

// bulkImport is one request with a key, and what its attempts have shown.
type bulkImport struct {
	name string
	// rows are those that were last seen.
	rows        string
	isConfirmed bool
	// mayHaveGap is true once an attempt has failed on the last release, which goes on after a failed row.
	mayHaveGap bool
	// triedOn is the version that has served the latest attempt, or zero.
	triedOn version
}

// check records the import's rows, unless they break a promise.
func (i *bulkImport) check(rows string) error {
	switch digits := []byte(rows); {
	case !slices.IsSorted(digits):
		return errors.New("the rows are out of order")
	case len(slices.Compact(digits)) < len(rows):
		return errors.New("a row was applied twice")
	case !strings.HasPrefix(rows, i.rows):
		return errors.New("an applied row is lost, or a gap was filled late")
	case i.isConfirmed && rows != allRows:
		return errors.New("the import has succeeded without all its rows")
	case hasGap(rows) && !i.mayHaveGap:
		return errors.New("the rows are no prefix")
	}
	i.rows = rows
	return nil
}

func hasGap(rows string) bool { return !strings.HasPrefix(allRows, rows) }

func TestCheckerOfImportsFindsEachFault(t *testing.T) {
	for rows, want := range map[string]string{"102": "out of order", "0112": "twice", "0": "lost", "013": "no prefix"} {
		require.ErrorContains(t, (&bulkImport{rows: "01"}).check(rows), want)
	}
	require.ErrorContains(t, (&bulkImport{isConfirmed: true}).check("0123"), "without all its rows")
	require.NoError(t, (&bulkImport{rows: "01", mayHaveGap: true}).check("013"))
	require.Equal(t, "200", ledger{Counts: map[string]int{"a/0": 2, "a/2": 1}, Indexes: map[string]int{"a/0": 9, "a/2": 8}}.rows("a"))
}

type importHistory struct {
	*keyless
	chance  *rand.Rand
	imports []*bulkImport
	// seen counts the retries that have added rows on another release than that of the attempt before, the imports that
	// no retry can complete, and the attempts in which SubmitWait has had to hold back the rows behind a failed one.
	seen struct{ acrossUpgrade, acrossRollback, unmatched, heldBack int }
}

func newImportHistory(g *keyless, seed uint64) *importHistory {
	for _, m := range g.members {
		g.ledger(m)
	}
	return &importHistory{keyless: g, chance: rand.New(rand.NewPCG(seed, 0))}
}

func (h *importHistory) drawMember() *member { return h.members[h.chance.IntN(len(h.members))] }

// drawFailingRows returns one row, or all from some row on, as when a request runs out of time.
func (h *importHistory) drawFailingRows() string {
	rows := allRows[h.chance.IntN(len(allRows)):]
	if h.chance.IntN(2) == 0 {
		return rows[:1]
	}
	return rows
}

// restartBetweenAttempts upgrades or rolls back a member. Imports begin before that, and some imports are retried afterwards.
func (h *importHistory) restartBetweenAttempts(m *member) {
	drawAttempt := func(i *bulkImport, percentFailing int) {
		via := m
		if h.chance.IntN(2) == 0 {
			via = h.drawMember()
		}
		failing := ""
		if h.chance.IntN(100) < percentFailing {
			failing = h.drawFailingRows()
		}
		_ = h.try(i, via, failing, h.chance.IntN(3) == 0) // try has checked the answer
	}
	for range 1 + h.chance.IntN(3) {
		h.imports = append(h.imports, &bulkImport{name: fmt.Sprint("import", len(h.imports))})
		drawAttempt(h.imports[len(h.imports)-1], 80)
	}
	if m.version == h.old {
		h.replace(m, h.new)
	} else {
		h.replace(m, h.old)
	}
	for range 1 + h.chance.IntN(4) {
		recent := h.imports[max(len(h.imports)-5, 0):]
		drawAttempt(recent[h.chance.IntN(len(recent))], 40)
	}
}

// try makes one attempt in which the given rows fail, checks all imports, and returns the attempt's error.
func (h *importHistory) try(i *bulkImport, m *member, failing string, prefersSession bool) error {
	route := "imports"
	if prefersSession && m.version == h.new {
		route = "pipelines" // with a key, that must leave the way back open too
	}
	before, isRetry := i.rows, i.triedOn != version{}
	err := h.post(m, fmt.Sprintf("/%s/%s?fail=%s", route, i.name, failing), i.name, isRetry)
	h.t.Logf("%s has the rows %q, and goes to /%s on %v with fail=%q: %v", i.name, before, route, m, failing, err)
	require.False(h.t, err == nil && failing != "", "the failure of a row is not reported")
	i.isConfirmed = i.isConfirmed || err == nil
	i.mayHaveGap = i.mayHaveGap || (err != nil && m.version == h.old)
	h.checkImports(m)

	if route == "imports" && !i.mayHaveGap && len(failing) == 1 && !strings.HasSuffix(allRows, failing) && !strings.Contains(i.rows, failing) {
		h.seen.heldBack++
	}
	switch {
	case !isRetry || i.triedOn == m.version || i.rows == before:
	case m.version == h.new:
		h.seen.acrossUpgrade++
	default:
		h.seen.acrossRollback++
	}
	i.triedOn = m.version
	return err
}

func (h *importHistory) checkImports(m *member) {
	l := h.ledger(m)
	for _, i := range h.imports {
		rows := l.rows(i.name)
		require.NoError(h.t, i.check(rows), "%s had the rows %q, and has %q on %v", i.name, i.rows, rows, m)
	}
}

// finishImports retries each import until it is complete. One with a gap must be refused instead.
func (h *importHistory) finishImports() {
	for _, i := range h.imports {
		m, refusal := h.drawMember(), "422 "
		if m.version == h.new {
			refusal = "went on after one of its commands had failed"
		}
		eventually(h.t, "a retry ends "+i.name, func() error {
			err := h.try(i, m, "", false)
			if err != nil && hasGap(i.rows) && strings.Contains(err.Error(), refusal) {
				h.seen.unmatched++
				return nil
			}
			return err
		})
	}
	for _, m := range h.members {
		h.checkImports(m)
	}
}
