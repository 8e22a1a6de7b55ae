package rafttest_test

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/rafttest"
)

// store keeps a value for each key. The command "a=1" sets that of a, and "a" returns it.
type store map[string]string

func (s store) Apply(e raft.Entry) any {
	key, value, sets := strings.Cut(string(e.Data), "=")
	if sets {
		s[key] = value
	}
	return s[key]
}

func (s store) Snapshot() (fsm.Saver, error) {
	b, err := json.Marshal(s)
	return fsm.Bytes(b), err
}

func (s store) Restore(r fsm.SnapshotReader) error {
	clear(s)
	return json.NewDecoder(r).Decode(&s)
}

// readme:begin

// anyCommand sets or returns the value of one of three keys.
func anyCommand(r *rand.Rand) []byte {
	key := string("abc"[r.IntN(3)])
	if r.IntN(2) == 0 {
		return []byte(key)
	}
	return fmt.Appendf(nil, "%s=%d", key, r.IntN(100))
}

// lastValues says that a key has the value that was set last.
func lastValues() rafttest.Model {
	last := map[string]string{}
	return func(e raft.Entry, result any) error {
		key, value, sets := strings.Cut(string(e.Data), "=")
		if sets {
			last[key] = value
		}
		if result != last[key] {
			return fmt.Errorf("it should be %q", last[key])
		}
		return nil
	}
}

func TestStore(t *testing.T) {
	rafttest.Simulate(t, 10, func() fsm.StateMachine { return store{} },
		rafttest.WithCommands(anyCommand), rafttest.WithModel(lastValues))
}
