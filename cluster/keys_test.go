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
