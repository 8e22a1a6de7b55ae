package node_test

import (
	"context"
	"io/fs"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/internal/test/bubble"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

// careless returns the error of its disk as a result, once isFull is set.
type careless struct {
	*journal
	isFull *atomic.Bool
}

func (m careless) Apply(e raft.Entry) any {
	if m.isFull.Swap(false) {
		return &fs.PathError{Op: "write", Path: "orders.db", Err: syscall.ENOSPC}
	}
	return m.journal.Apply(e)
}

type carelessBatcher struct{ careless }

func (m carelessBatcher) ApplyBatch(b *fsm.Batch) error {
	for i, e := range b.Entries {
		b.SetResult(i, m.Apply(e))
	}
	return nil
}

type carelessDatabase struct{ careless }

func (m carelessDatabase) Applied() (raft.Index, error) { return database{m.journal}.Applied() }

func TestErrorOfOneDiskStopsItsMemberAndIsNoResult(t *testing.T) {
	slow.Test(t)
	for name, machine := range map[string]func(m careless, kept *journal) fsm.StateMachine{
		"Apply":      func(m careless, _ *journal) fsm.StateMachine { return m },
		"ApplyBatch": func(m careless, _ *journal) fsm.StateMachine { return carelessBatcher{m} },
		"Durable":    func(m careless, kept *journal) fsm.StateMachine { return carelessDatabase{careless{kept, m.isFull}} },
	} {
		for _, once := range []string{"plain", "key", "session"} {
			bubble.Run(t, name+"/"+once, func(t *testing.T) {
				isFull, kept := map[raft.PeerID]*atomic.Bool{}, map[raft.PeerID]*journal{}
				c := newCluster(t, 3, func(o *node.Options) {
					if kept[o.ID] == nil {
						isFull[o.ID], kept[o.ID] = new(atomic.Bool), &journal{}
					}
					o.StateMachine = machine(careless{&journal{}, isFull[o.ID]}, kept[o.ID])
				})
				ctx, lead := within(t, time.Hour), c.leader()
				id := lead.Status().ID
				var opts []node.ApplyOption
				switch once {
				case "key":
					opts = append(opts, node.OnceByKey("order", time.Time{}))
				case "session":
					opts = append(opts, node.Once(beginSession(ctx, t, lead), 1))
				}
				c.converge()
				isFull[id].Store(true)

				_, err := lead.Apply(ctx, []byte("order"), opts...)

				require.ErrorIs(t, err, raft.ErrFailed)
				require.NotEqual(t, raft.NotAppended, raft.OutcomeOf(err))
				c.failed(lead, "is an error of this member's disk or operating system: write orders.db")
				require.NotContains(t, lead.Err().Error(), "panic")

				restarted := c.start(id)
				require.Equal(t, []string{"order"}, c.converge())
				if opts != nil {
					retry, err := restarted.Apply(ctx, []byte("order"), opts...)
					require.NoError(t, err)
					require.Equal(t, 1, retry.Value)
				}
			})
		}
	}
}

func beginSession(ctx context.Context, t *testing.T, n *node.Node) raft.SessionID {
	s, err := n.NewSession(ctx)
	require.NoError(t, err)
	return s.ID()
}
