package main

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os"
	"testing"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/rafttest"
)

// TestStore runs the store in simulated groups whose members crash, lose power and restart, and
// compares each result with that of a model.
func TestStore(t *testing.T) { simulate(t, 2) }

func TestLongStore(t *testing.T) {
	if os.Getenv("JRAFT_LONG") != "1" {
		t.Skip("plays more seeds than TestStore: set JRAFT_LONG=1")
	}
	simulate(t, 10)
}

func simulate(t *testing.T, seeds int) {
	t.Parallel()
	rafttest.Simulate(t, seeds, func() fsm.StateMachine { return &store{} },
		rafttest.WithCommands(anyCommand), rafttest.WithModel(versions))
}

// anyCommand sets or deletes one of three keys. Half of the commands have a condition.
func anyCommand(r *rand.Rand) []byte {
	c := command{Key: string("abc"[r.IntN(3)])}
	if r.IntN(3) > 0 {
		c.Value = fmt.Append(nil, r.IntN(100))
	}
	if r.IntN(2) > 0 {
		c.If = new(uint64)
		*c.If = r.Uint64N(2) * r.Uint64N(50)
	}
	data, _ := json.Marshal(c)
	return data
}

// versions is the model: a command makes a version if the key has the one that it asks for.
func versions() rafttest.Model {
	now := map[string]uint64{}
	return func(e raft.Entry, result any) error {
		var c command
		if err := json.Unmarshal(e.Data, &c); err != nil {
			return err
		}
		want := uint64(e.Index)
		if c.If != nil && *c.If != now[c.Key] {
			want = 0
		} else {
			now[c.Key] = want
			if c.Value == nil {
				delete(now, c.Key)
			}
		}
		if result != want {
			return fmt.Errorf("it should be %d", want)
		}
		return nil
	}
}
