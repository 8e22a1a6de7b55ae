package typed_test

import (
	"context"
	"encoding/json"
	"math"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/typed"
)

var allNumbers typed.Range[int]

// squares maps the numbers from 1 to 5 to their squares.
func squares() (m *typed.Map[int, int]) {
	m = new(typed.Map[int, int])
	for i := 1; i <= 5; i++ {
		m.Set(i, i*i)
	}
	return m
}

func TestListAndPageShareTheCursorsOfRelease9(t *testing.T) {
	const afterTwo = "AYAAAAAAAAAC09nnqw"
	m := squares()
	require.JSONEq(t, `{"items": [1, 4], "next": "`+afterTwo+`"}`, string(must(json.Marshal(must(m.Page(allNumbers, "", 2))))))
	require.JSONEq(t, `{"keys": [1, 2], "items": [1, 4], "next": "`+afterTwo+`"}`,
		string(must(json.Marshal(must(m.List(allNumbers, "", 2))))))

	second := must(m.List(allNumbers, afterTwo, 2))
	require.Equal(t, []int{3, 4}, second.Keys)
	_, err := m.Page(allNumbers, second.Prev, 2)
	require.ErrorIs(t, err, typed.ErrPage)
	_, err = m.List(allNumbers.Reverse(), second.Prev, 2)
	require.ErrorIs(t, err, typed.ErrPage)
}

func TestPageWhoseValuesAreGoneLeadsToTheOthers(t *testing.T) {
	m := squares()
	middle := must(m.List(allNumbers, must(m.List(allNumbers, "", 1)).Next, 3))
	m.Delete(1)
	m.Delete(5)

	before, after := must(m.List(allNumbers, middle.Prev, 3)), must(m.List(allNumbers, middle.Next, 3))

	require.JSONEq(t, `{"keys": [], "items": [], "next": "`+string(before.Next)+`"}`, string(must(json.Marshal(before))))
	require.JSONEq(t, `{"keys": [], "items": [], "prev": "`+string(after.Prev)+`"}`, string(must(json.Marshal(after))))
	middle.Prev, middle.Next = "", ""
	require.Equal(t, middle, must(m.List(allNumbers, before.Next, 3)))
	require.Equal(t, middle, must(m.List(allNumbers, after.Prev, 3)))
}

func TestNilFilterIsIgnored(t *testing.T) {
	m, isOdd := squares(), func(key, _ int) bool { return key%2 == 1 }
	require.Equal(t, must(m.List(allNumbers, "", 2)), must(m.List(allNumbers, "", 2, nil)))
	require.Equal(t, []int{1, 3}, must(m.List(allNumbers, "", 2, nil, isOdd)).Keys)
	require.Equal(t, 3, m.Count(allNumbers, isOdd, nil))
}

// decodeProbe counts in probeDecodes how often it is decoded.
type decodeProbe struct{ set bool }

var probeDecodes atomic.Int64

func (p decodeProbe) MarshalBinary() ([]byte, error) { return json.Marshal(p.set) }

func (p *decodeProbe) UnmarshalBinary(b []byte) error {
	probeDecodes.Add(1)
	return json.Unmarshal(b, &p.set)
}

func TestCountDecodesNoValues(t *testing.T) {
	type value struct {
		Tags  []int
		Probe decodeProbe
	}
	type state struct{ Values typed.Map[int, value] }
	byTag := typed.Index[int](typed.New[state](), "tag", func(s *state) *typed.Map[int, value] { return &s.Values }, "Tags")
	var s state
	for i := range 10 {
		s.Values.Set(i, value{[]int{i % 2, 7}, decodeProbe{true}})
	}
	probeDecodes.Store(0)

	require.Equal(t, 5, byTag.Count(&s, typed.Equal(1)))
	require.Equal(t, 5, byTag.Count(&s, typed.Equal(1), nil))
	require.Equal(t, 10, byTag.Count(&s, allNumbers))
	require.Equal(t, 3, s.Values.Count(allNumbers.From(7)))
	require.Zero(t, probeDecodes.Load())

	require.Equal(t, 2, byTag.Count(&s, typed.Equal(1), func(key int, _ value) bool { return key < 5 }))
	require.EqualValues(t, 5, probeDecodes.Load())
}

func TestIsolatedListingEndsWhenItsCallerLeaves(t *testing.T) {
	type state struct{ Squares typed.Map[int, int] }
	app := typed.New[state](typed.Isolated())
	fill := typed.Command(app, "fill", func(s *state, _ raft.Entry, _ none) (none, error) {
		s.Squares = *squares()
		return none{}, nil
	})
	search := typed.Query(app, "search", func(s *state, c typed.Cursor) (typed.Listing[int, int], error) {
		return s.Squares.List(allNumbers, c, 1, func(int, int) bool {
			time.Sleep(time.Second)
			return false
		})
	})
	last := must(squares().List(allNumbers, must(squares().List(allNumbers, "", 4)).Next, 1))
	synctest.Test(t, func(t *testing.T) {
		n := startAlone(t, app, nil)
		must(fill.Do(t.Context(), n, none{}))
		for _, cursor := range []typed.Cursor{"", last.Prev} {
			ctx, cancel := context.WithTimeout(t.Context(), 1500*time.Millisecond)
			begun := time.Now()
			_, err := search.Do(ctx, n, cursor)
			cancel()
			require.ErrorIs(t, err, context.DeadlineExceeded)
			require.Equal(t, 2*time.Second, time.Since(begun))
		}
	})
}

func FuzzListCursor(f *testing.F) {
	m, r := squares(), allNumbers.From(2).Before(5)
	middle := must(m.List(r, must(m.List(r, "", 1)).Next, 1))
	f.Add(string(middle.Prev), math.MaxInt)
	f.Add(string(middle.Next), 0)
	f.Fuzz(func(t *testing.T, cursor string, limit int) {
		page, err := m.List(r, typed.Cursor(cursor), limit)
		if err != nil {
			require.ErrorIs(t, err, typed.ErrPage)
			return
		}
		require.Positive(t, limit)
		require.Subset(t, []int{2, 3, 4}, page.Keys)
	})
}
