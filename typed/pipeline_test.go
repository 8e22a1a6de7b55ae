package typed_test

import (
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
)

// Each cancel passes its trial only behind the command that enqueues its job. The second cancel of a job would panic. In a session
// that is the command's result, so the pipeline goes on.
func TestPipelineIsTriedInOrder(t *testing.T) {
	slow.Test(t)
	const jobs = 50
	for member := range 2 {
		eachNetwork(t, func(t *testing.T, w workshopApp, g *crew, begin func()) {
			var commands [][]byte
			for id := range uint64(jobs) {
				commands = append(commands, w.enqueue.Encode(&workshopJob{}), w.cancel.Encode(id+1))
			}
			culprit := len(commands)
			commands = append(commands, w.cancel.Encode(jobs), w.enqueue.Encode(&workshopJob{}), w.cancel.Encode(jobs+1))
			session, errs := must(g.nodes[member].NewSession(t.Context())), make([]error, len(commands))
			begin()
			var pending sync.WaitGroup
			for i, command := range commands {
				pending.Add(1)
				session.Submit(t.Context(), command, func(r node.Result, err error) {
					if _, isCancel := w.cancel.Decode(command); isCancel && err == nil {
						_, err = w.cancel.Result(r.Value)
					}
					errs[i] = err
					pending.Done()
				})
			}
			pending.Wait()

			require.ErrorContains(t, errs[culprit], "would panic")
			errs[culprit] = nil
			require.Equal(t, make([]error, len(errs)), errs)
			require.EqualValues(t, jobs+2, must(w.enqueue.Do(t.Context(), g.nodes[member], &workshopJob{})))
		})
	}
}
