package boltlog

import (
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/logs"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/raft"
)

// blockedOutput accepts nothing until it is closed.
type blockedOutput chan struct{}

func (o blockedOutput) Write(p []byte) (int, error) {
	<-o
	return len(p), nil
}

func TestStoreWorksWhileItsLoggerIsBlocked(t *testing.T) {
	slow.Test(t)
	synctest.Test(t, func(t *testing.T) {
		o, output := owner, make(blockedOutput)
		defer close(output)
		o.Logger = slog.New(slog.NewTextHandler(output, nil))
		s, err := Open(tempLog(t), o)
		require.NoError(t, err)
		m := &modelled{Store: s, t: t, logs: map[raft.GroupID]*modelLog{}}
		m.append("g", 800, 16<<10)
		m.compact("g", 10)

		m.idle(shrinkAfter + 20) // the store logs that it shrinks

		m.append("g", 1, 100)
		time.Sleep(5 * time.Second)
		require.True(t, logs.GuardOf(s.logger).Blocked())
		require.NoError(t, s.Close())
	})
}
