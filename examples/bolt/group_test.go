package bolt_test

import (
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jraft-go/jraft/examples/bolt"
	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/rafttest"
)

// TestGroup runs three members with a database each, which crash and are cut off.
func TestGroup(t *testing.T) {
	slow.Test(t)
	const names = 10
	open := func(dir string) (fsm.StateMachine, error) { return bolt.Open(filepath.Join(dir, "votes.db")) }
	// Two databases with the same votes may have different bytes, so that the snapshots can't be
	// compared.
	votes := func(m fsm.StateMachine) any {
		all := map[string]string{}
		for name := range names {
			n, err := m.(*bolt.Tally).Votes(fmt.Sprint(name))
			all[fmt.Sprint(name)] = fmt.Sprint(n, err)
		}
		return all
	}
	command := func(r *rand.Rand) []byte { return fmt.Append(nil, r.IntN(names)) }
	synctest.Test(t, func(t *testing.T) {
		g := rafttest.NewDurable(t, 3, open, rafttest.WithState(votes), rafttest.WithCommands(command))
		g.Chaos(1, 2*time.Second)
	})
}
