package service

import (
	"context"
	"log/slog"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/cluster"
	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/internal/bridge"
	"github.com/jraft-go/jraft/node"
)

// told is a typed state machine that notes what it is told.
type told struct {
	bridge.Machine
	about time.Duration
}

func (m *told) CompareAfterChanges(about time.Duration) { m.about = about }

func (m *told) Digest() (fsm.Saver, error) { return m.Snapshot() }

func TestStatesAreComparedUnlessVerifyIsSet(t *testing.T) {
	t.Parallel()
	never := onLoopback(t)
	never.Node.VerifyInterval = -1
	for c, want := range map[*Config]time.Duration{
		onLoopback(t): time.Hour, never: 0,
		onLoopback(t, "--verify=0"): 0, onLoopback(t, "--verify=24h"): 0,
	} {
		m := &told{Machine: bridge.MachineOf(bank.NewMachine())}
		ctx, stop := context.WithCancel(t.Context())
		require.NoError(t, RunMachine(ctx, c, m, func(*node.Node, *http.ServeMux) { stop() }))
		require.Equal(t, want, m.about)
	}
}

func TestEachGroupOfAClusterIsComparedUnlessItHasAnInterval(t *testing.T) {
	c := parse(t, "--seeds=127.0.0.1:1", "--id=n1", "--dir=d")
	_, opts := c.adjustedOptions(func(_ *node.HostOptions, opts *cluster.Options) {
		opts.Configure = func(group string, o *node.Options) {
			o.VerifyInterval = map[string]time.Duration{"large": 24 * time.Hour}[group]
		}
	})
	for group, want := range map[string]time.Duration{"small": time.Hour, "large": 0} {
		m := new(told)
		opts.Configure(group, &node.Options{StateMachine: m})
		require.Equal(t, want, m.about, group)
	}
}

func TestUnusedDigesterGetsAWarningAndNoComparisons(t *testing.T) {
	for flag, warns := range map[string]bool{"--id=n1": true, "--verify=0": false} {
		var lines strings.Builder
		c := parse(t, flag)
		c.Node.Logger = slog.New(slog.NewTextHandler(&lines, &slog.HandlerOptions{Level: slog.LevelWarn}))
		o := node.Options{StateMachine: struct {
			fsm.StateMachine
			fsm.Digester
		}{}}
		c.compareByDefault(&o)
		require.Zero(t, o.VerifyInterval)
		require.Equal(t, warns, strings.Contains(lines.String(), "--verify"))
	}
}
