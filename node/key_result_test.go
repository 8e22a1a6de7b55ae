package node_test

import (
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

// answering returns the result that belongs to each command's text.
type answering struct {
	*journal
	results map[string]any
}

func (m answering) Apply(e raft.Entry) any {
	m.journal.Apply(e)
	return m.results[string(e.Data)]
}

func TestLateRetryGetsTheFirstResultOnEveryMember(t *testing.T) {
	slow.Test(t)
	type unregistered struct{ ID int }
	errEmpty := errors.New("no job is ready")
	results := map[string]any{"job": unregistered{7}, "refuse": fmt.Errorf("queue a: %w", errEmpty)}
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, func(o *node.Options) { o.StateMachine = answering{&journal{}, results} })
		ctx, lead, expires := within(t, time.Hour), c.leader(), time.Now().Add(2*time.Minute)
		once := map[string][]node.ApplyOption{}
		for command := range results {
			once[command] = []node.ApplyOption{node.OnceByKey(command, expires), node.Once(beginSession(ctx, t, lead), 1)}
		}
		sendTo := func(n *node.Node) {
			for i := range 2 {
				job, err := n.Apply(ctx, []byte("job"), once["job"][i])
				require.NoError(t, err)
				require.Equal(t, unregistered{7}, job.Value)
				refusal, err := n.Apply(ctx, []byte("refuse"), once["refuse"][i])
				require.NoError(t, err)
				require.ErrorIs(t, refusal.Value.(error), errEmpty)
				require.EqualError(t, refusal.Value.(error), "queue a: no job is ready")
			}
		}
		sendTo(lead)

		const later = 1100 // more than a member keeps as Go values
		var others sync.WaitGroup
		for i := range later {
			others.Go(func() {
				if _, err := lead.Apply(ctx, []byte("refuse"), node.OnceByKey(fmt.Sprint(i), expires)); err != nil {
					t.Error(err)
				}
			})
		}
		others.Wait()

		for _, n := range append(c.others(lead), lead) {
			sendTo(n)
			id := n.Status().ID
			c.snapshot(n)
			c.stop(id)
			sendTo(c.start(id))
		}
		require.Len(t, c.converge(), later+4)
	})
}

func TestResultThatCantBeStoredIsLoggedOnce(t *testing.T) {
	// A process logs each type once, so each run of the test needs a new type.
	field := "Field" + rand.Text()
	result := reflect.New(reflect.StructOf([]reflect.StructField{{Name: field, Type: reflect.TypeFor[[]int]()}}))
	result.Elem().Field(0).Set(reflect.ValueOf([]int{}))
	log, err := os.Create(filepath.Join(t.TempDir(), "log"))
	require.NoError(t, err)
	defer log.Close()

	synctest.Test(t, func(t *testing.T) {
		c := newMemoryCluster(t, 1, func(o *node.Options) {
			o.StateMachine = answering{&journal{}, map[string]any{"a": result.Interface()}}
			o.Logger = slog.New(slog.NewTextHandler(log, nil))
		})
		for _, key := range []string{"1", "2"} {
			_, err := c.leader().Apply(within(t, time.Minute), []byte("a"), node.OnceByKey(key, time.Time{}))
			require.NoError(t, err)
		}
	})

	lines, err := os.ReadFile(log.Name())
	require.NoError(t, err)
	require.Equal(t, 1, strings.Count(string(lines), "a command's result can't be stored"))
	require.Contains(t, string(lines), field)
}
