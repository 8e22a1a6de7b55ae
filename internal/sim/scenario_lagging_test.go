package sim

import (
	"math/rand/v2"
	"testing"

	"github.com/jraft-go/jraft/internal/test/slow"
)

// While one database is down, the other two write, take snapshots and lose power in a random order. Each of them keeps
// the entries that the first lacks, and drops those entries after its return.
func TestScenarioDatabaseReturnsByTheLog(t *testing.T) {
	slow.Test(t)
	for seed := range uint64(6) {
		w, random := calm(3), rand.New(rand.NewPCG(seed, 0))
		w.Databases, w.KeepSnapshots = 0b111, 1
		w.Limits.KeepsForLagging, w.Limits.TrailingEntries, w.Limits.TrailingBytes = true, 4, 1<<20
		playIn(t, w, func(c *Cluster) {
			writeAndSave := func(members []*member) {
				c.writeTo(c.elect(), commands{n: 8, bytes: 20})
				c.elapse(w.Election)
				for _, m := range members {
					m.snapshots.Request()
				}
				c.elapse(w.Election)
			}
			writeAndSave(c.members)
			away := c.members[seed%3]
			others, has := c.but(away), away.Status.Last.Index
			away.crash(true, never)
			for range 6 {
				if random.IntN(2) == 0 {
					others[random.IntN(2)].crash(true, w.Election)
				}
				c.elapse(5 * w.Election)
				writeAndSave(others)
			}
			for _, m := range others {
				c.check(m.Status.Snapshot.Last.Index > has+40, "I35 not vacuous", "m%d has no new snapshot", m.Index)
				c.check(m.Status.First <= has+1, "catching up", "m%d lacks entry %d, which m%d needs", m.Index, has+1, away.Index)
			}
			away.restartAfter(0)
			c.elapse(5 * w.Election)
			writeAndSave(others)
			for _, m := range others {
				c.check(m.Status.First > has+40, "I31 bounds", "m%d keeps entries that every member has", m.Index)
			}
		})
	}
}
