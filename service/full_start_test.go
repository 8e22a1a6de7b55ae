package service

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/bubble"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/raft"
)

// The disk fills up just after cluster.Start has returned, and before the process has started its member of the directory.
func TestClusterProcessStartsOnceItsDiskHasRoom(t *testing.T) {
	slow.Test(t)
	for _, after := range []time.Duration{0, 12 * time.Millisecond, 50 * time.Millisecond, 300 * time.Millisecond} {
		for _, role := range []string{"founder", "joiner", "joiner that stops"} {
			bubble.Run(t, fmt.Sprint(role, " after ", after), func(t *testing.T) {
				y := emptyYard(t, clusterProcess)
				y.learners = []raft.Peer{peerNumber(3)}
				y.stalls = append(y.stalls, y.start(0), y.start(1), y.start(2))
				if role != "founder" {
					require.NoError(t, y.stalls[0].process.Create(t.Context(), "old"))
					y.stalls = append(y.stalls, y.start(3))
				}
				last := y.stalls[len(y.stalls)-1]
				time.Sleep(after)
				last.diskIsFull.Store(true)
				time.Sleep(20 * time.Second)
				if role == "joiner that stops" {
					last.stop()
					return
				}

				y.heal()
				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				defer cancel()
				require.NoError(t, last.process.Create(ctx, "g"))
				y.write(0, last)
				for isReady := false; !isReady; isReady, _, _ = last.probe() {
					require.NoError(t, ctx.Err(), "the process does not get ready")
					time.Sleep(time.Second)
				}
			})
		}
	}
}
