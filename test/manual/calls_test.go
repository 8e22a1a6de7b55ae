package manual

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

// This file has the code of docs/library/CALLS.md.

func write(ctx context.Context, n *node.Node, command []byte) error {
	// readme:begin
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	result, err := n.Apply(ctx, command)
	if err != nil {
		if raft.OutcomeOf(err) == raft.NotAppended {
			return fmt.Errorf("nothing has changed, so a retry is safe: %w", err)
		}
		return fmt.Errorf("the command may have been applied: %w", err)
	}
	if refusal, ok := result.Value.(error); ok {
		return refusal // your state machine has refused the command
	}
	// readme:end
	return nil
}

func TestWrite(t *testing.T) {
	onGroup(t, 3, func(g *group) {
		require.NoError(g, write(g.ctx, g.follower(), addOne))
		require.ErrorIs(g, write(g.ctx, g.follower(), []byte("divide")), errUnknown)
		require.ErrorContains(g, write(g.ctx, g.follower(), make([]byte, 4<<20+1)), "nothing has changed")
		require.EqualValues(g, 1, g.count("n1"))

		leader := g.leader()
		g.network.Partition([]string{leader.Status().Leader.Addr})
		require.ErrorContains(g, write(g.ctx, leader, addOne), "may have been applied")
	})
}

func TestKey(t *testing.T) {
	onGroup(t, 3, func(g *group) {
		ctx, n, command := g.ctx, g.follower(), addOne
		// readme:begin
		key, expires := rand.Text(), time.Now().Add(2*time.Minute) // draw both once, and pass both with every attempt
		result, err := n.Apply(ctx, command, node.OnceByKey(key, expires))
		// readme:end
		require.NoError(g, err)
		again, err := g.leader().Apply(ctx, command, node.OnceByKey(key, expires))
		require.NoError(g, err)
		require.Equal(g, result.Value, again.Value)
		require.EqualValues(g, 1, g.count("n1"))
	})
}

func inSession(ctx context.Context, n *node.Node, command []byte) error {
	// readme:begin
	session, err := n.NewSession(ctx)
	if err != nil {
		return err
	}
	defer session.Close(ctx)
	result, err := session.Apply(ctx, command)
	// readme:end
	refusal, _ := result.Value.(error)
	return errors.Join(err, refusal)
}

func TestSession(t *testing.T) {
	onGroup(t, 3, func(g *group) {
		require.NoError(g, inSession(g.ctx, g.follower(), addOne))
		session, err := g.leader().NewSession(g.ctx)
		require.NoError(g, err)
		ctx, n, command, sessionID, number := g.ctx, g.follower(), addOne, session.ID(), uint64(1)
		for range 2 {
			result, err := n.Apply(ctx, command, node.Once(sessionID, number))
			require.NoError(g, err)
			require.EqualValues(g, 2, result.Value)
		}
		require.NoError(g, n.EndSession(ctx, sessionID))
	})
}

func TestPipeline(t *testing.T) {
	onGroup(t, 3, func(g *group) {
		require.NoError(g, importRows(g.ctx, g.follower(), slices.Repeat([][]byte{addOne}, 100)))
		require.EqualValues(g, 100, g.count("n1"))
	})
}

func importRows(ctx context.Context, n *node.Node, commands [][]byte) error {
	// readme:begin
	session, err := n.NewSession(ctx)
	if err != nil {
		return err
	}
	defer session.Close(ctx)
	var pending sync.WaitGroup
	errs := make([]error, len(commands))
	for i, command := range commands {
		pending.Add(1)
		session.Submit(ctx, command, func(_ node.Result, err error) {
			errs[i] = err // this callback must not block
			pending.Done()
		})
	}
	pending.Wait()
	return cmp.Or(errs...) // all commands before the first error are applied
	// readme:end
}

func TestQuery(t *testing.T) {
	onGroup(t, 3, func(g *group) {
		g.increment()
		ctx, n := g.ctx, g.follower()
		machine := n.StateMachine().(*counter)
		// readme:begin
		value, err := node.Query(ctx, n, machine.Value)
		// readme:end
		require.NoError(g, err)
		require.EqualValues(g, 1, value)
	})
}

func TestCheaperReads(t *testing.T) {
	onGroup(t, 3, func(g *group) {
		ctx, n, result := g.ctx, g.follower(), g.increment()
		machine := n.StateMachine().(*counter)
		time.Sleep(2 * time.Second) // the write is now older than the bound of the first read
		// This read may miss the writes of the last second.
		recent, err1 := node.Query(ctx, n, machine.Value, node.MaxStale(time.Second))

		// This read sees the write that gave result, and needs no leader.
		own, err2 := node.Query(ctx, n, machine.Value, node.Mode(node.Stale), node.AtLeast(result.Index))
		require.NoError(g, errors.Join(err1, err2))
		require.Equal(g, []int64{1, 1}, []int64{recent, own})
	})
}

func catchUp(ctx context.Context, n *node.Node) error {
	if _, err := n.Read(ctx); err != nil {
		return err
	}
	// The state machine now has every write that was acknowledged before the call.
	return nil
}

func TestCatchUpAfterAStart(t *testing.T) {
	onGroup(t, 1, func(g *group) {
		g.increment()
		g.stop(g.leader())
		n := g.start(g.options(peer(1)))
		require.NoError(g, catchUp(g.ctx, n))
		require.EqualValues(g, 1, n.StateMachine().(*counter).Load())
	})
}

// searchIndex stands for a system that is fed from the log.
type searchIndex struct {
	last raft.Index
	put  chan string
}

func (s *searchIndex) Last() raft.Index { return s.last }

func (s *searchIndex) Put(i raft.Index, command []byte) {
	s.last = i
	s.put <- string(command)
}

func follow(ctx context.Context, n *node.Node, sink *searchIndex) error {
	// readme:begin
	for e, err := range n.FollowLog(ctx, sink.Last()+1) {
		if err != nil {
			return err
		}
		sink.Put(e.Index, e.Data)
	}
	// readme:end
	return nil
}

func TestFollowLog(t *testing.T) {
	onGroup(t, 3, func(g *group) {
		ctx, cancel := context.WithCancel(g.ctx)
		n, sink := g.follower(), &searchIndex{put: make(chan string)}
		var reader sync.WaitGroup
		reader.Go(func() { _ = follow(ctx, n, sink) })
		result := g.increment()
		require.Equal(g, "add one", <-sink.put)
		cancel()
		reader.Wait()
		require.Equal(g, result.Index, sink.Last())
	})
}
