package repair

import (
	"context"
	"log/slog"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/transport"
)

// idleMachine is for a member that gets no entries.
type idleMachine struct{ fsm.StateMachine }

func TestAReplicaOfTheDirectoryWithoutAConfigurationIsLacking(t *testing.T) {
	port := transport.NewNetwork(1).Transport("n1:1")
	defer port.Close()
	n, err := node.Start(node.Options{
		ID: "n1", Dir: t.TempDir(), StateMachine: idleMachine{}, Transport: port,
		Bootstrap: node.BootstrapNever, Logger: slog.New(slog.DiscardHandler),
	})
	require.NoError(t, err)
	defer n.Stop(context.Background())

	m := &Loop{}
	m.ElectionTimeout = time.Hour
	require.Equal(t, Lacking, m.describe(n, true).Condition)
}
