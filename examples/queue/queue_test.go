package main

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/rafttest"
)

// The methods of the state can be tested without a group.
func TestAJobReturnsUnlessItIsAcknowledged(t *testing.T) {
	at := func(second int64) raft.Entry { return raft.Entry{Time: time.Unix(second, 0)} }
	var q Queue
	job, err := q.Enqueue(at(0), "invoice")
	require.NoError(t, err)
	for _, now := range []int64{10, 20} {
		claimed, err := q.Claim(at(now), 5*time.Second)
		require.NoError(t, err)
		require.Equal(t, job.ID, claimed.ID)
		_, err = q.Claim(at(now+4), time.Second)
		require.ErrorIs(t, err, errEmpty)
	}
	_, err = q.Ack(at(24), job.ID)
	require.NoError(t, err)
	_, err = q.Ack(at(24), job.ID)
	require.ErrorIs(t, err, errNoJob)
	_, err = q.Claim(at(30), time.Second)
	require.ErrorIs(t, err, errEmpty)
}

func TestReleaseIsCompatible(t *testing.T) { rafttest.Schema(t, app, "testdata/schema.txt") }
