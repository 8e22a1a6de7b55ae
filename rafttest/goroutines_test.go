package rafttest

import (
	"context"
	"runtime/pprof"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"
)

func TestGoroutineWithLabelsIsSeen(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		done := make(chan struct{})
		defer close(done)
		pprof.Do(t.Context(), pprof.Labels("job", "index]:"), func(context.Context) { go func() { <-done }() })

		require.Contains(t, leftBehind(), "TestGoroutineWithLabelsIsSeen")
	})
}
