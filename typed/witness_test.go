package typed_test

import (
	"context"
	"log/slog"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
	"github.com/jraft-go/jraft/typed"
)

func TestCallsOnAWitnessAreRefused(t *testing.T) {
	type state struct{ Events typed.Log[int] }
	app := typed.New[state]()
	add := typed.Command(app, "add", func(*state, raft.Entry, int) (int, error) { return 0, nil })
	get := typed.Query(app, "get", func(*state, int) (int, error) { return 0, nil })
	feed := typed.Feed(app, "events", func(s *state) *typed.Log[int] { return &s.Events })
	n, err := node.Start(node.Options{
		ID: "w", Dir: t.TempDir(), Witness: true, StateMachine: app.NewMachine(),
		Transport: transport.NewNetwork(1).Transport("w:1"), Logger: slog.New(slog.DiscardHandler),
	})
	require.NoError(t, err)
	defer func() { require.NoError(t, n.Stop(context.Background())) }()

	var errs []error
	note := func(_ int, err error) { errs = append(errs, err) }
	note(add.Do(t.Context(), n, 0))
	note(add.Do(t.Context(), n, 0, typed.Key("k")))
	note(get.Do(t.Context(), n, 0, node.Mode(node.Stale)))
	for value, err := range get.Watch(t.Context(), n, 0) {
		note(value, err)
	}
	for _, err := range feed.Follow(t.Context(), n, "", "") {
		note(0, err)
	}
	require.Len(t, errs, 5)
	for _, err := range errs {
		require.ErrorIs(t, err, raft.ErrNotLeader)
		require.ErrorContains(t, err, "witness")
		require.Equal(t, raft.NotAppended, raft.OutcomeOf(err))
	}
}
