package cluster

import (
	"log/slog"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/autopilot"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/typed"
)

func TestOverloadedGroupRefusesRoutedCommandsBeforeTheirDeadline(t *testing.T) {
	slow.Test(t)
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, 0)
		// The state has no Log, whose trimming would wait for the lock of a sleeping command, and so stop virtual time.
		app := typed.New[int](typed.NoRollback())
		scan := typed.Command(app, "scan", func(sum *int, _ raft.Entry, n int) (int, error) {
			time.Sleep(50 * time.Millisecond)
			*sum += n
			return *sum, nil
		})
		for _, id := range []raft.PeerID{"n1", "n2", "n3"} {
			h := node.HostOptions{ID: id, Dir: t.TempDir(), Transport: r.net.Transport(rigAddr(id)), Logger: slog.New(slog.DiscardHandler)}
			c, err := Start(t.Context(), h, app, Options{Seeds: []string{"n1:1", "n2:1", "n3:1"}, Admit: autopilot.AdmitAll})
			require.NoError(t, err)
			r.up[id] = c
		}
		n1 := r.up["n1"]
		r.eventually("the group is created", func() bool { return n1.Create(r.minute(), "acme") == nil })
		time.Sleep(time.Minute) // until the leaders are balanced
		_, err := scan.Do(r.minute(), n1.Group("acme"), 0)
		require.NoError(t, err)

		var callers sync.WaitGroup
		var served atomic.Int64
		ctx := r.within(5 * time.Second)
		for range 100 {
			for _, c := range r.up {
				callers.Go(func() {
					if _, err := scan.Do(ctx, c.Group("acme"), 1); err == nil {
						served.Add(1)
					} else {
						assert.ErrorIs(t, err, raft.ErrBusy)
						assert.Equal(t, raft.NotAppended, raft.OutcomeOf(err))
					}
				})
			}
		}
		callers.Wait()

		sum, err := scan.Do(r.within(time.Second), n1.Group("acme"), 0)
		require.NoError(t, err)
		require.EqualValues(t, served.Load(), sum)
		require.Greater(t, sum, 60)
		time.Sleep(time.Second) // until the followers have applied the commands
	})
}
