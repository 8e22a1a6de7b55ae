package rafttest_test

import (
	"context"
	"encoding/gob"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/rafttest"
)

// digested is a tally with a digest.
type digested struct {
	tally
	applied int // since the start
	digest  func(*digested) (fsm.Saver, error)
}

func (d *digested) Apply(e raft.Entry) any     { d.applied++; return d.tally.Apply(e) }
func (d *digested) Digest() (fsm.Saver, error) { return d.digest(d) }

func digesting(digest func(*digested) (fsm.Saver, error)) func() fsm.StateMachine {
	return func() fsm.StateMachine { return &digested{tally: tally{map[string]int{}}, digest: digest} }
}

func TestRafttestKeepsTheDigester(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := rafttest.New(t, 3, digesting((*digested).Snapshot),
			rafttest.WithOptions(func(o *node.Options) { o.VerifyInterval = time.Hour }))
		apply(g, "ann bob")
		v, err := g.Node(g.Leader()).Verify(t.Context())
		require.NoError(t, err)
		require.Empty(t, v.Diverged)
		g.SameState()
	})
}

type (
	batching struct{}
	checking struct{}
	summing  struct{}
)

func (batching) ApplyBatch(*fsm.Batch) error          { return nil }
func (checking) CheckBackup(fsm.SnapshotReader) error { return nil }
func (summing) Digest() (fsm.Saver, error)            { return fsm.Bytes(nil), nil }

func TestMembersGetTheOptionalInterfaces(t *testing.T) {
	optional := func(m fsm.StateMachine) (has [3]bool) {
		_, has[0] = m.(fsm.BatchApplier)
		_, has[1] = m.(fsm.BackupChecker)
		_, has[2] = m.(fsm.Digester)
		return has
	}
	type plain = fsm.StateMachine
	b := newTally()
	for _, m := range []fsm.StateMachine{
		b,
		struct {
			plain
			batching
		}{plain: b},
		struct {
			plain
			checking
		}{plain: b},
		struct {
			plain
			summing
		}{plain: b},
		struct {
			plain
			batching
			checking
		}{plain: b},
		struct {
			plain
			batching
			summing
		}{plain: b},
		struct {
			plain
			checking
			summing
		}{plain: b},
		struct {
			plain
			batching
			checking
			summing
		}{plain: b},
	} {
		synctest.Test(t, func(t *testing.T) {
			g := rafttest.New(t, 1, func() fsm.StateMachine { return m })
			require.Equal(t, optional(m), optional(g.Node("n1").StateMachine()))
		})
	}
}

// lazyDigest reads the state when it is written.
type lazyDigest struct {
	fsm.Bytes
	*digested
}

func (l lazyDigest) Save(_ context.Context, w fsm.SnapshotWriter) error {
	_, err := fmt.Fprint(w, l.votes)
	return err
}

func TestWrongDigestsAreFound(t *testing.T) {
	slow.Test(t)
	random := digesting(func(*digested) (fsm.Saver, error) {
		return fsm.Bytes(fmt.Sprint(rand.Uint64())), nil
	})
	for want, machine := range map[string]func() fsm.StateMachine{
		"differs between two state machines": random,
		"is another one after a snapshot was restored": digesting(func(d *digested) (fsm.Saver, error) {
			return fsm.Bytes(fmt.Sprint(d.applied)), nil
		}),
		"changes when later entries are applied": digesting(func(d *digested) (fsm.Saver, error) {
			return lazyDigest{digested: d}, nil
		}),
	} {
		require.Contains(t, failure(t, machine, func(g *rafttest.Group) {
			apply(g, "ann bob")
			g.SameState()
		}), want)
	}
	require.Contains(t, rafttest.Simulated(t, 1, random,
		rafttest.WithCommands(func(*rand.Rand) []byte { return []byte("ann") })), "the digest at")
}

// returning returns what its function makes.
type returning struct {
	tally
	result func() any
}

func (r *returning) Apply(raft.Entry) any { return r.result() }

type (
	job        struct{ ID int }
	registered struct{ ID int }
	hiddenJob  struct{ id int }
	codeError  struct{ Code int }
	kindError  struct{ kind error }
)

func (e *codeError) Error() string       { return fmt.Sprint("code ", e.Code) }
func (e kindError) Error() string        { return "refused" }
func (e kindError) Is(target error) bool { return target == e.kind }

var (
	errEmpty = errors.New("empty")
	errCode  = &codeError{1}
)

// noting is a test whose errors and lines are only noted.
type noting struct {
	testing.TB
	errors, lines string
}

func (n *noting) Errorf(format string, args ...any) { n.errors += fmt.Sprintf(format, args...) }
func (n *noting) Log(args ...any)                   { n.lines += fmt.Sprint(args...) }

func TestARetryGetsAnEqualResultOrTheTestFails(t *testing.T) {
	gob.Register(registered{})
	gob.Register(&codeError{})
	const text = "the *fs.PathError would lose its type, so errors.As would fail"
	for _, c := range []struct {
		result func() any
		want   string
	}{
		{func() any { return 1 }, ""},
		{func() any { return registered{1} }, ""},
		{func() any { return fmt.Errorf("no: %w", errors.New("made anew")) }, ""},
		{func() any { return job{1} }, ""},
		{func() any { return errEmpty }, ""},
		{func() any { return errors.Join(fmt.Errorf("queue: %w", errEmpty)) }, ""},
		{func() any { return &codeError{2} }, ""},
		{func() any { return hiddenJob{1} }, "the rafttest_test.hiddenJob would be lost"},
		{func() any { return []job{} }, "use nil for an empty slice"},
		{func() any { return errCode }, "it would be a copy, which errors.Is does not match"},
		{func() any { return fmt.Errorf("queue: %w", kindError{errEmpty}) }, "would lose its method Is"},
		{func() any { return &fs.PathError{Err: errors.New("no")} }, text},
	} {
		machine := func() fsm.StateMachine { return &returning{result: c.result} }
		var inSession, plain noting
		synctest.Test(t, func(t *testing.T) {
			inSession.TB = t
			n := rafttest.New(&inSession, 1, machine).Node("n1")
			s, err := n.NewSession(t.Context())
			require.NoError(t, err)
			_, err = n.Apply(t.Context(), []byte("add"), node.Once(s.ID(), 1))
			require.NoError(t, err)
		})
		synctest.Test(t, func(t *testing.T) {
			plain.TB = t
			g := rafttest.New(&plain, 1, machine)
			g.Apply([]byte("add"))
			g.SameState()
		})
		require.Empty(t, plain.errors, "a program without sessions may return anything")
		if c.want == "" {
			require.Empty(t, inSession.errors+plain.lines)
			continue
		}
		if c.want == text {
			require.Empty(t, inSession.errors, "the program may need only errors.Is")
			require.Contains(t, inSession.lines, c.want)
		} else {
			require.Contains(t, inSession.errors, c.want)
		}
		require.Contains(t, plain.lines, c.want)
		require.Contains(t, failure(t, machine, func(g *rafttest.Group) {
			g.Apply([]byte("add"))
			g.SameState()
		}, rafttest.WithSessions()), c.want)
	}
}
