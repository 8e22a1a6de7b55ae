package rafttest_test

import (
	"encoding/json"
	"maps"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/rafttest"
)

// reservations has a bug: the command "sweep" compares with time.Now instead of the entry's Time.
type reservations struct {
	life  time.Duration
	until map[raft.Index]time.Time
}

func (s *reservations) Apply(e raft.Entry) any {
	if string(e.Data) == "reserve" {
		s.until[e.Index] = e.Time.Add(s.life)
		return nil
	}
	maps.DeleteFunc(s.until, func(_ raft.Index, until time.Time) bool { return !until.After(time.Now()) })
	return len(s.until)
}

func (s *reservations) Snapshot() (fsm.Saver, error) {
	b, err := json.Marshal(s.until)
	return fsm.Bytes(b), err
}

func (s *reservations) Restore(r fsm.SnapshotReader) error {
	clear(s.until)
	return json.NewDecoder(r).Decode(&s.until)
}

func TestClockIsBlamedWhateverTheLifeOfTheData(t *testing.T) {
	slow.Test(t)
	for _, life := range []time.Duration{50 * time.Millisecond, 500 * time.Millisecond, 5 * time.Second} {
		newMachine := func() fsm.StateMachine { return &reservations{life, map[raft.Index]time.Time{}} }
		message := failure(t, newMachine, func(g *rafttest.Group) {
			apply(g, "reserve sweep")
			time.Sleep(time.Minute)
			g.SameState()
		})
		require.Contains(t, message, "instead of time.Now", "the data lasts %v", life)
	}
}
