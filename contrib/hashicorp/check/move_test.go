package check

import (
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

var storeNames = []string{"raft-boltdb", "raft-wal"}

// onEachStore runs a test on a group that hashicorp/raft has founded.
func onEachStore(t *testing.T, test func(*processes)) {
	t.Parallel()
	var groups sync.WaitGroup // they mostly wait for timeouts, so they need no processor each
	defer groups.Wait()
	for _, store := range storeNames {
		groups.Go(func() {
			t.Run(store, func(t *testing.T) {
				g := startProcesses(t, role{Library: theirs, Store: store})
				test(g)
				acked, _, _ := g.look()
				t.Log(len(acked), "acknowledged writes")
			})
		})
	}
}

func TestProcessesMoveOneAtATime(t *testing.T) {
	onEachStore(t, func(g *processes) {
		for leaderAt := range 3 {
			for _, l := range []library{ours, theirs} {
				leader := g.progress(1)
				order := slices.DeleteFunc(slices.Clone(g.all), func(p *process) bool { return p == leader })
				for _, p := range slices.Insert(order, leaderAt, leader) {
					g.restart(l, "", p)
					g.progress(50)
				}
				g.check()
			}
		}
	})
}

func TestProcessesMoveAllAtOnce(t *testing.T) {
	onEachStore(t, func(g *processes) {
		for _, l := range []library{ours, theirs} {
			g.all[0].kill() // it falls behind the snapshots of the others
			g.progress(200)
			g.restart(l, "", g.all...)
			g.progress(50)
			g.check()
		}
	})
}

func TestProcessesDieAtEachStepOfTheTakeover(t *testing.T) {
	onEachStore(t, func(g *processes) {
		for _, step := range []string{
			"CurrentTerm", "LastVoteCand", "LastVoteTerm", "LogNoop", "LogCommand", "jraft/snapshots",
			"snapshot", "DeleteRange",
		} {
			for _, next := range []library{ours, theirs} {
				for _, p := range g.all {
					p.kill()
				}
				_, _, before := g.look()
				g.restart(ours, step, g.all...)
				require.Eventually(g, func() bool { _, _, deaths := g.look(); return deaths > before },
					patience, time.Millisecond, "nobody got to %s", step)
				g.restart(next, "", g.all...)
				g.progress(20)
				g.check()
			}
		}
	})
}

func TestProcessEndsWhenTheMemberFails(t *testing.T) {
	g := startProcesses(t, role{Library: ours})
	require.Eventually(t, func() bool {
		_, leader, _ := g.look()
		_, err := fmt.Fprintln(leader.run.Stdin, "panic")
		return err != nil
	}, patience, 20*time.Millisecond)
	_, leader, _ := g.look()
	<-leader.ended
	require.EqualError(t, leader.run.Wait(), "exit status 2")
	require.Regexp(t, "panic: raft: member .* has failed: .*a defect of the state", leader.run.Log())
}

// BenchmarkLibraries measures three processes with default settings: the writes of two seconds, and
// the time from the death of the leader to the next acknowledged write. Use -benchtime 1x.
func BenchmarkLibraries(b *testing.B) {
	for _, store := range storeNames {
		for _, l := range []library{theirs, ours} {
			b.Run(store+"/"+string(l), func(b *testing.B) {
				g := startProcesses(b, role{Library: l, Store: store, Measured: true})
				before, _, _ := g.look()
				begin := time.Now()
				time.Sleep(2 * time.Second)
				after, leader, _ := g.look()
				b.ReportMetric(float64(len(after)-len(before))/time.Since(begin).Seconds(), "writes/s")
				begin = time.Now()
				leader.kill()
				g.progress(1)
				b.ReportMetric(time.Since(begin).Seconds()*1000, "ms/failover")
				b.ReportMetric(0, "ns/op")
			})
		}
	}
}
