//go:build unix

package chaos

import (
	"errors"
	"fmt"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/anishathalye/porcupine"
	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/raft"
)

// operation is a call as its client saw it.
type operation struct {
	client     int
	write      int64 // 0: a read
	answer     Answer
	begin, end time.Duration
}

// history has the operations on each register.
type history struct {
	mu    sync.Mutex
	byKey map[int][]operation
}

// add records an operation, unless it is known to have had no effect. If it had one all the same,
// somebody sees a value that nobody wrote.
func (h *history) add(key int, op operation) {
	if a := op.answer; a.Failed && (op.write == 0 || a.Outcome == raft.NotAppended) {
		return
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.byKey == nil {
		h.byKey = make(map[int][]operation)
	}
	h.byKey[key] = append(h.byKey[key], op)
}

var register = porcupine.Model{
	Init: func() any { return int64(0) },
	Step: func(state, input, output any) (bool, any) {
		a := output.(Answer)
		ok := a.Failed || a.Value == state
		if input == int64(0) {
			return ok, state
		}
		return ok, input
	},
	DescribeOperation: func(input, output any) string {
		a := output.(Answer)
		switch {
		case input == int64(0):
			return fmt.Sprintf("read %d", a.Value)
		case a.Failed:
			return fmt.Sprintf("write %d, no answer", input)
		}
		return fmt.Sprintf("write %d over %d", input, a.Value)
	},
}

// bounded gives each write without an answer an end, which keeps the search small. It took effect
// before its value was first seen. If nobody saw the value, it may as well never have.
func bounded(ops []operation) (out []porcupine.Operation) {
	seen := make(map[int64]time.Duration)
	for _, op := range ops {
		if at, ok := seen[op.answer.Value]; !op.answer.Failed && (!ok || op.end < at) {
			seen[op.answer.Value] = op.end
		}
	}
	for _, op := range ops {
		if op.answer.Failed {
			at, ok := seen[op.write]
			if !ok {
				continue
			}
			op.end = max(op.begin, at)
		}
		out = append(out, porcupine.Operation{ClientId: op.client, Input: op.write, Output: op.answer,
			Call: int64(op.begin), Return: int64(op.end)})
	}
	return out
}

var errNotLinearizable = errors.New("the history is not linearizable")

// check returns an error unless the history is linearizable, and draws what is not into dir.
func (h *history) check(dir string) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	for key, ops := range h.byKey {
		result, info := porcupine.CheckOperationsVerbose(register, bounded(ops), patience)
		switch result {
		case porcupine.Unknown:
			return fmt.Errorf("%d operations on register %d were not checked in time", len(ops), key)
		case porcupine.Illegal:
			picture := filepath.Join(dir, "history.html")
			return errors.Join(fmt.Errorf("%w: see register %d in %s", errNotLinearizable, key, picture),
				porcupine.VisualizePath(register, info, picture))
		}
	}
	return nil
}

func TestHistoryCheck(t *testing.T) {
	read := func(value int64) operation { return operation{answer: Answer{Value: value}} }
	written := operation{write: 1}
	unknown := operation{write: 1, answer: Answer{Failed: true, Outcome: raft.Unknown}}
	refused := operation{write: 1, answer: Answer{Failed: true, Outcome: raft.NotAppended}}
	overwritten := operation{write: 2, answer: Answer{Value: 1}}
	for name, c := range map[string]struct {
		ops  []operation
		want error
	}{
		"unknown write, never applied": {[]operation{unknown, read(0)}, nil},
		"unknown write, applied late":  {[]operation{unknown, read(0), read(1)}, nil},
		"unknown write, applied twice": {[]operation{unknown, overwritten, read(1)}, errNotLinearizable},
		"read before it was written":   {[]operation{read(1), unknown}, errNotLinearizable},
		"refused write, applied":       {[]operation{refused, read(1)}, errNotLinearizable},
		"acknowledged write, lost":     {[]operation{written, read(0)}, errNotLinearizable},
	} {
		var h history
		for i, op := range c.ops {
			op.begin, op.end = time.Duration(2*i), time.Duration(2*i+1)
			h.add(0, op)
		}
		require.ErrorIs(t, h.check(t.TempDir()), c.want, name)
	}
}
