package main

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/rafttest"
	"github.com/jraft-go/jraft/typed"
)

// readme:begin

func TestJobSurvivesTheLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := rafttest.New(t, 3, app.NewMachine)
		_, err := enqueue.Do(t.Context(), g.Node("n1"), "invoice")
		require.NoError(t, err)

		g.Crash(g.Leader()) // the other two elect a new one
		job, err := claim.Do(t.Context(), g.Node(g.Leader()), time.Minute, typed.Key("claim-1"))
		require.NoError(t, err)
		require.Equal(t, "invoice", job.Payload)
		g.Restart()

		g.Chaos(1, 20*time.Second) // random faults, from the seed 1
	})
}
