package cluster

import (
	"errors"
	"fmt"
	"log/slog"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/autopilot"
	"github.com/jraft-go/jraft/internal/callerr"
	"github.com/jraft-go/jraft/internal/operate/directory"
	"github.com/jraft-go/jraft/internal/routecalls"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
	"github.com/jraft-go/jraft/typed"
)

func TestTypedCallsReadTheirOwnWritesAndExpectATerm(t *testing.T) {
	slow.Test(t)
	withRoutes(t, func(t *testing.T, r *routes) {
		term := r.member(r.leader.hostOpts.ID, r.id).Status().Term
		r.setLinksOf(r.follower, transport.Link{DelayMin: 50 * time.Millisecond,
			DelayMax: 50 * time.Millisecond})
		var at raft.Index
		r.add(r.outsider, 5, typed.IndexTo(&at), typed.ExpectTerm(term))
		require.Zero(t, r.sum(r.follower, node.Mode(node.Stale)))
		require.Equal(t, 5, r.sum(r.follower, node.Mode(node.Stale), node.AtLeast(at)))

		_, err := tallyAdd.Do(r.minute(), r.outsider.Group("acme"), 1, typed.ExpectTerm(term+1))
		require.ErrorIs(t, err, raft.ErrTermChanged)
		require.Equal(t, raft.NotAppended, raft.OutcomeOf(err))
	})
}

func TestFullKeyTableAppearsInTheHealthReport(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		app := typed.New[tally](typed.KeyLimits(time.Hour, 4, 0))
		touch := typed.Command(app, "touch", func(*tally, raft.Entry, int) (int, error) { return 0, nil })
		r := newRig(t, 0)
		c, err := Start(t.Context(), node.HostOptions{ID: "n1", Dir: t.TempDir(),
			Transport: r.net.Transport("n1:1"), Logger: slog.New(slog.DiscardHandler)}, app,
			Options{Seeds: []string{"n1:1"}, Replicas: 1, Admit: autopilot.AdmitAll})
		require.NoError(t, err)
		r.up["n1"] = c
		require.NoError(t, c.Create(r.minute(), "acme"))
		for i := 0; err == nil; i++ {
			_, err = touch.Do(r.minute(), c.Group("acme"), 0, typed.Key(fmt.Sprint(i)))
		}
		delayed, _ := errors.AsType[callerr.Delayed](err)
		require.Equal(t, time.Hour, delayed.Wait.Round(time.Minute), err)

		warnings := r.verdictAt("n1").Warnings
		require.Equal(t, []string{":keys-full"}, findingKinds(warnings))
		require.Equal(t, []raft.GroupID{"acme"}, warnings[0].Examples)
	})
}

// A process of release 15 needs no replica to apply the first attempt of a request without its key.
func TestAMarkedRetryIsRefusedUntilALifetimeAfterTheLastOldProcess(t *testing.T) {
	slow.Test(t)
	inBubble(t, func(t *testing.T) {
		r := newRig(t, 1, func(_ *node.HostOptions, o *Options) { o.Seeds, o.Replicas = []string{"n1:1"}, 1 })
		c := r.up["n1"]
		check := func() error { return c.Group("acme").route.CheckRetry(r.minute()) }
		require.NoError(t, check())

		old := directory.Process{ID: "old", Addr: "old:1", MaxGroups: 1, Run: 1}
		join := func() {
			require.NoError(t, c.propose(r.minute(), directory.Command{Join: &directory.Join{Process: old, Limit: directory.MaxProcesses}}))
		}
		join()
		require.ErrorIs(t, check(), routecalls.ErrUpgrading)

		old.Labels, old.Run = c.recordLabels(), 2
		join()
		r.stop("n1")
		time.Sleep(59 * time.Minute)
		c = r.start("n1")
		require.ErrorIs(t, check(), routecalls.ErrUpgrading)
		r.stop("n1")
		time.Sleep(2 * time.Minute)
		c = r.start("n1")
		require.NoError(t, check())
	})
}
