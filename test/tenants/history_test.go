package tenants

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"testing"

	"github.com/anishathalye/porcupine"
	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/launch"
)

type verb string

const (
	create  verb = "create"
	remove  verb = "delete"
	enqueue verb = "enqueue"
	ack     verb = "ack"
	list    verb = "list"
)

type job struct {
	ID      uint64 `json:"id"`
	Payload string `json:"payload"`
}

// request has the payload of a job to enqueue, or the id of one to acknowledge.
type request struct {
	verb verb
	job  job
}

type outcome string

const (
	done     outcome = "done"
	noTenant outcome = "no such tenant"
	noJob    outcome = "no such job"
	unknown  outcome = "no answer"
)

type result struct {
	outcome outcome
	jobs    []job
}

// tenant is the state of a name in the model.
type tenant struct {
	exists bool
	lastID uint64
	jobs   []job
}

// listed is how many jobs the server lists.
const listed = 100

func (s tenant) step(r request) (tenant, result) {
	switch {
	case r.verb == create:
		s.exists = true
		return s, result{outcome: done}
	case r.verb == remove:
		return tenant{}, result{outcome: done}
	case !s.exists:
		return s, result{outcome: noTenant}
	case r.verb == enqueue:
		added := job{s.lastID + 1, r.job.Payload}
		return tenant{true, added.ID, append(slices.Clip(s.jobs), added)}, result{done, []job{added}}
	case r.verb == list:
		return s, result{done, s.jobs[:min(listed, len(s.jobs))]}
	}
	at := slices.IndexFunc(s.jobs, func(j job) bool { return j.ID == r.job.ID })
	if at < 0 {
		return s, result{outcome: noJob}
	}
	rest := slices.Concat(s.jobs[:at], s.jobs[at+1:])
	return tenant{true, s.lastID, rest}, result{done, s.jobs[at : at+1]}
}

// model is one name. A request without an answer that had no effect is ordered after all others.
var model = porcupine.Model{
	Init: func() any { return tenant{} },
	Step: func(state, input, output any) (bool, any) {
		next, want := state.(tenant).step(input.(request))
		got := output.(result)
		same := got.outcome == want.outcome && slices.Equal(got.jobs, want.jobs)
		return same || got.outcome == unknown, next
	},
	Equal: func(x, y any) bool {
		a, b := x.(tenant), y.(tenant)
		return a.exists == b.exists && a.lastID == b.lastID && slices.Equal(a.jobs, b.jobs)
	},
	DescribeOperation: func(input, output any) string { return fmt.Sprint(input, output) },
}

// prepare leaves out the answers "no such tenant" that overlap a creation or a deletion. Until that
// call returns, one process may serve the tenant while another does not.
// A request without an answer never ends.
func prepare(all []porcupine.Operation) (kept []porcupine.Operation) {
	changes := slices.DeleteFunc(slices.Clone(all), func(op porcupine.Operation) bool {
		v := op.Input.(request).verb
		return v != create && v != remove
	})
	for _, op := range all {
		switch op.Output.(result).outcome {
		case noTenant:
			if slices.ContainsFunc(changes, func(c porcupine.Operation) bool {
				return c.Call <= op.Return && op.Call <= c.Return
			}) {
				continue
			}
		case unknown:
			op.Return = 1 << 62
		}
		kept = append(kept, op)
	}
	return kept
}

var errNotLinearizable = errors.New("the history is not linearizable")

// check returns an error unless the history of a name is linearizable. Without a directory, the
// picture of one that is not goes to the default for temporary files.
func check(history []porcupine.Operation, dir string) error {
	verdict, info := porcupine.CheckOperationsVerbose(model, prepare(history), launch.Patience)
	switch verdict {
	case porcupine.Ok:
		return nil
	case porcupine.Unknown:
		return fmt.Errorf("%d operations were not checked in time", len(history))
	}
	picture, err := os.CreateTemp(dir, "tenant-*.html")
	if err != nil {
		return errors.Join(errNotLinearizable, err)
	}
	return errors.Join(fmt.Errorf("%w: see %s", errNotLinearizable, picture.Name()),
		porcupine.Visualize(model, info, picture), picture.Close())
}

func TestHistoryCheck(t *testing.T) {
	op := func(v verb, o outcome, jobs ...job) porcupine.Operation {
		return porcupine.Operation{Input: request{v, job{1, "a"}}, Output: result{o, jobs}}
	}
	first, second := job{1, "a"}, job{2, "a"}
	created, deleted, added := op(create, done), op(remove, done), op(enqueue, done, first)
	type ops = []porcupine.Operation
	for name, c := range map[string]struct {
		ops  ops
		want error
	}{
		"a name is used again":   {ops{created, added, deleted, created, added}, nil},
		"no answer, no effect":   {ops{created, op(enqueue, unknown), op(list, done)}, nil},
		"no answer, late effect": {ops{created, op(enqueue, unknown), op(list, done, first)}, nil},
		"a write is applied twice": {ops{created, op(enqueue, unknown), op(list, done, first, second)},
			errNotLinearizable},
		"a write is lost":         {ops{created, added, op(list, done)}, errNotLinearizable},
		"a new tenant is unknown": {ops{created, op(list, noTenant)}, errNotLinearizable},
		"a deleted tenant serves": {ops{created, deleted, added}, errNotLinearizable},
		"deleted data comes back": {ops{created, added, deleted, created, op(list, done, first)},
			errNotLinearizable},
	} {
		for i := range c.ops {
			c.ops[i].Call, c.ops[i].Return = int64(2*i), int64(2*i+1)
		}
		require.ErrorIs(t, check(c.ops, t.TempDir()), c.want, name)
	}
}
