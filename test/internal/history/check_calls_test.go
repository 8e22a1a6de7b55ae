package history

import (
	"errors"
	"math"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/sim/checkers"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/typed"
)

// The readers' checker relies on that size.
func TestAnEventFitsItsRoom(t *testing.T) {
	const overhead = 64 // see typed.Log
	e, n := raft.Entry{Index: 1, Time: time.Unix(0, 1)}, uint64(math.MaxUint64)
	var l typed.Log[Event]
	empty, _ := l.MarshalBinary()
	l.Append(e, keys[added], Event{Item: 1 << 16, Due: time.Now().UTC(), Items: 1 << 16,
		Number: 1 << 16, ID: n, Prev: [2]uint64{n, n}, After: n})
	full, _ := l.MarshalBinary()
	require.LessOrEqual(t, len(full)-len(empty)+overhead, maxEventBytes)
}

// The calls of a case follow each other, a second apart.
func TestJudge(t *testing.T) {
	open := &raft.Error{Outcome: raft.Unknown, Err: errors.New("no answer")}
	refusal := &raft.Error{Outcome: raft.NotAppended, Err: errors.New("no leader")}
	wrote := func(items ...int) call {
		return call{kind: write, item: items[len(items)-1], items: items}
	}
	found := func(items ...int) call { return call{kind: read, items: items} }
	stale := func(items ...int) call { return call{kind: staleRead, items: items} }
	failed := func(k kind, item int, err error) call { return call{kind: k, item: item, err: err} }
	denied := call{kind: read, err: refusal, noGroup: true}
	created, deleted, saved, restored := call{kind: creation}, call{kind: deletion},
		call{kind: backup}, call{kind: restoring}

	for name, c := range map[string]struct {
		calls []call
		want  string
	}{
		"a write is lost":        {[]call{wrote(1), wrote(1, 2), found(1)}, nothingIsLost},
		"a stale read is behind": {[]call{wrote(1), wrote(1, 2), stale(1)}, ""},
		"a stale read has forked": {
			[]call{wrote(1), failed(write, 3, open), wrote(1, 2), stale(1, 3)}, nothingIsLost},
		"a recovery loses a write":  {[]call{wrote(1), wrote(1, 2), {kind: recovery}, found(1)}, ""},
		"a creation hides data":     {[]call{wrote(1), created, found()}, nothingIsLost},
		"an open write arrives":     {[]call{failed(write, 1, open), found(), found(1)}, ""},
		"a refused write arrives":   {[]call{failed(write, 1, refusal), found(1)}, appliedOnce},
		"a write arrives twice":     {[]call{wrote(1), found(1, 1)}, appliedOnce},
		"a failure leaves its item": {[]call{failed(spoiling, 1, open), found(1)}, failuresChangeNothing},

		"a new group is denied":       {[]call{created, denied}, noIsTrue},
		"a deleted group is denied":   {[]call{created, deleted, denied}, ""},
		"an open deletion goes on":    {[]call{failed(deletion, 0, open), wrote(1), denied}, ""},
		"a refused deletion does not": {[]call{failed(deletion, 0, refusal), wrote(1), denied}, noIsTrue},
		"a repeated deletion is over": {
			[]call{failed(deletion, 0, open), deleted, created, denied}, noIsTrue},

		"a name is used again":         {[]call{wrote(1), deleted, created, wrote(2)}, ""},
		"a deleted group serves":       {[]call{wrote(1), deleted, created, wrote(1, 2)}, doneIsTrue},
		"a stale read misses it":       {[]call{wrote(1), deleted, stale(1)}, ""},
		"a stale read misses it, late": {[]call{wrote(1), deleted, denied, denied, stale(1)}, doneIsTrue},
		"a stale read misses a reuse":  {[]call{wrote(1), deleted, created, stale(1)}, doneIsTrue},

		"a restore goes back": {[]call{wrote(1), saved, wrote(1, 2), restored, found(1)}, ""},
		"a restore does nothing": {
			[]call{wrote(1), saved, wrote(1, 2), restored, found(1, 2)}, doneIsTrue},
		"a backup lacks a write": {
			[]call{wrote(1), wrote(1, 2), saved, restored, found(1)}, doneIsTrue},
		"a restore has no data yet": {
			[]call{wrote(1), saved, deleted, failed(restoring, 0, open), found()}, doneIsTrue},
	} {
		j := judge{records: map[raft.GroupID]record{}, writes: map[int]*call{},
			staleFor: 2500 * time.Millisecond,
			Excuse:   func(_ checkers.Excuse, applies bool) bool { return applies }}
		var source *call
		for i, next := range c.calls {
			next.began = time.Duration(i+1) * time.Second
			next.ended, next.source = next.began+time.Millisecond, source
			if next.kind == backup {
				source = &next
			}
			j.records[""], j.writes[next.item] = append(j.records[""], &next), &next
			require.Empty(t, j.failures, "%s: before the last call", name)
			j.check(&next)
		}
		var got string
		if len(j.failures) > 0 {
			got = j.failures[0].Checker
		}
		require.Equal(t, c.want, got, "%s: %v", name, j.failures)
	}
}
