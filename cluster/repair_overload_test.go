package cluster

import (
	"context"
	"log/slog"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/autopilot"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/typed"
)

// While commands take all of a group's time, a new replica applies them no faster than they arrive, so it stays behind.
func TestDeadVoterIsReplacedDuringOverload(t *testing.T) {
	slow.Test(t)
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, 0)
		// The state has no Log, whose trimming would wait for the lock of a sleeping command, and so stop virtual time.
		app := typed.New[int]()
		scan := typed.Command(app, "scan", func(sum *int, _ raft.Entry, n int) (int, error) {
			time.Sleep(time.Duration(n) * 100 * time.Millisecond)
			*sum += n
			return *sum, nil
		})
		start := func(id raft.PeerID) {
			h := node.HostOptions{ID: id, Dir: t.TempDir(), Transport: r.net.Transport(rigAddr(id)), Logger: slog.New(slog.DiscardHandler)}
			c, err := Start(t.Context(), h, app, Options{
				Seeds: []string{"n1:1", "n2:1", "n3:1"}, Admit: autopilot.AdmitAll, DeadAfter: 10 * time.Second,
			})
			require.NoError(t, err)
			r.up[id] = c
		}
		start("n1")
		start("n2")
		start("n3")
		n1 := r.up["n1"]
		r.eventually("the group is created", func() bool { return n1.Create(r.minute(), "acme") == nil })

		var callers sync.WaitGroup
		load, endLoad := context.WithCancel(t.Context())
		defer callers.Wait()
		defer endLoad()
		for range 4 {
			callers.Go(func() {
				for load.Err() == nil {
					ctx, cancel := context.WithTimeout(load, 5*time.Second)
					_, _ = scan.Do(ctx, n1.Group("acme"), 1) // The overloaded group may refuse the command.
					cancel()
				}
			})
		}
		old := r.replica("acme")
		r.eventually("the log has 10 s of commands", func() bool { return old.Status().Applied > 100 })
		r.kill("n3")
		start("n4")
		r.eventually("n4 has replaced n3", func() bool {
			c := old.Status().Configuration
			return c.IsVoter("n4") && !c.Joint() && len(c.Members()) == 3
		})
		fresh, _ := r.up["n4"].host.Group(old.Status().Group)
		require.Greater(t, old.Status().Applied, fresh.Status().Applied+50, "the new replica is still behind")

		endLoad()
		callers.Wait()
		before, err := scan.Do(r.minute(), n1.Group("acme"), 0)
		require.NoError(t, err)
		r.kill("n2")
		after, err := scan.Do(r.minute(), n1.Group("acme"), 0, typed.Key("after the second failure"))
		require.NoError(t, err)
		require.Equal(t, before, after)
		r.eventually("n4 has caught up", func() bool { return fresh.Status().Applied >= old.Status().Commit })
	})
}
