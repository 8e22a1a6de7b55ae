package main

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/rafttest"
)

func anyCommand(r *rand.Rand) []byte {
	commands := [][]byte{enqueue.Encode("job"), claim.Encode(time.Second), ack.Encode(r.Uint64N(50))}
	return commands[r.IntN(len(commands))]
}

// oneWorkerPerJob says that a job is not claimed while an earlier claim lasts.
func oneWorkerPerJob() rafttest.Model {
	heldUntil := map[uint64]time.Time{}
	return func(e raft.Entry, result any) error {
		if _, isClaim := claim.Decode(e.Data); !isClaim {
			return nil
		}
		job, err := claim.Result(result)
		if err == nil && heldUntil[job.ID].After(e.Time) {
			return fmt.Errorf("job %d is still held", job.ID)
		}
		heldUntil[job.ID] = job.ClaimedUntil
		return nil
	}
}

func TestMembersAgreeThroughFaults(t *testing.T) {
	rafttest.Simulate(t, 1, app.NewMachine,
		rafttest.WithCommands(anyCommand), rafttest.WithModel(oneWorkerPerJob))
}
