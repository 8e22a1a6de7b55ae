package typed_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"math/big"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/autopilot"
	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/rafttest"
	"github.com/jraft-go/jraft/transport"
	"github.com/jraft-go/jraft/typed"
)

func TestErrorsOfMethods(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, q := t.Context(), newQueue()
		g := rafttest.New(t, 1, q.NewMachine)
		n := g.Node("n1")
		_, err := q.claim.Do(ctx, n, "ann")
		requireFails(t, err, typed.ErrRefused, raft.Committed)
		require.ErrorIs(t, err, errEmpty)
		require.EqualError(t, err, "ann: the queue is empty")
		require.Zero(t, must(q.all.Do(ctx, n, none{})).Misses, "the failed command is rolled back")

		_, err = q.claim.Do(ctx, n, "")
		requireFails(t, err, typed.ErrRefused, raft.Committed)
		require.EqualError(t, err, errUndeclared.Error())
		require.NotErrorIs(t, err, errUndeclared, "it would not hold for a retry")

		_, err = q.next.Do(ctx, n, none{})
		requireFails(t, err, typed.ErrRefused, raft.NotAppended)
		require.ErrorIs(t, err, errEmpty)

		g.Crash("n1")
		for _, down := range []typed.Target{n, g.Node("n1"), nil} {
			_, err = q.enqueue.Do(ctx, down, "one", typed.Key("a"))
			requireFails(t, err, raft.ErrStopped, raft.NotAppended)
			_, err = q.next.Do(ctx, down, none{})
			requireFails(t, err, raft.ErrStopped, raft.NotAppended)
		}
	})
}

func TestResultsShareNothingWithTheState(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, q := t.Context(), newQueue()
		n := rafttest.New(t, 1, q.NewMachine).Node("n1")
		jobs := []Job{must(q.enqueue.Do(ctx, n, "one")), must(q.enqueue.Do(ctx, n, "two"))}
		require.Equal(t, time.UTC, jobs[0].Added.Location())
		before := must(q.all.Do(ctx, n, none{}))
		must(q.claim.Do(ctx, n, "ann")) // moves the second job within the slice
		require.Equal(t, &Queue{Jobs: jobs, Claimed: map[string][]Job{}}, before)
		before.Jobs[0].Payload = "changed"
		require.Equal(t, jobs[1], must(q.next.Do(ctx, n, none{})))
	})
}

func TestReadOptions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newQueue()
		g := rafttest.New(t, 3, q.NewMachine, quiet)
		g.SameState()
		g.Partition([]raft.PeerID{"n3"})
		job := must(q.enqueue.Do(t.Context(), g.Node("n1"), "one", typed.Key("a")))
		require.Empty(t, must(q.all.Do(t.Context(), g.Node("n3"), none{}, node.Mode(node.Stale))).Jobs)
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		_, err := q.all.Do(ctx, g.Node("n3"), none{})
		requireFails(t, err, context.DeadlineExceeded, raft.NotAppended)
		g.Heal()
		require.Equal(t, job, must(q.next.Do(t.Context(), g.Node("n3"), none{}, node.Mode(node.Stale),
			node.AtLeast(job.ID))))
	})
}

func TestWatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, q := t.Context(), newQueue()
		g := rafttest.New(t, 3, q.NewMachine, quiet)
		watch := func(ctx context.Context, n *node.Node) <-chan []string {
			done := make(chan []string, 1)
			go func() {
				var seen []string
				for job, err := range q.next.Watch(ctx, n, none{}) {
					for _, cause := range []error{errEmpty, raft.ErrStopped, context.Canceled} {
						if errors.Is(err, cause) {
							job.Payload = cause.Error()
						}
					}
					seen = append(seen, job.Payload)
				}
				done <- seen
			}()
			return done
		}
		g.SameState()
		first, cancel := context.WithCancel(ctx)
		canceled, stopped := watch(first, g.Node("n2")), watch(ctx, g.Node("n3"))
		var backup bytes.Buffer
		for _, step := range []func(){
			func() {},
			func() { g.Apply(q.enqueue.Encode("one")) },
			func() { must(g.Node("n1").Backup(ctx, &backup)) },
			func() { g.Apply(q.enqueue.Encode("two")) }, // the result stays the same
			func() { g.Apply(q.claim.Encode("ann")) },
			func() { require.NoError(t, g.Node("n1").Restore(ctx, &backup)) },
		} {
			step()
			time.Sleep(time.Second)
		}
		cancel()
		require.NoError(t, g.Node("n3").Stop(ctx))
		all := []string{"the queue is empty", "one", "two", "one"}
		require.Equal(t, append(all, "context canceled"), <-canceled)
		require.Equal(t, append(all, "stopped"), <-stopped)
	})
}

func TestPanics(t *testing.T) {
	app := typed.New[[]int](typed.NoRollback())
	push := typed.Command(app, "push", func(s *[]int, _ raft.Entry, n int) (int, error) {
		*s = append(*s, n)
		return 1 / n, nil
	})
	at := typed.Query(app, "at", func(s *[]int, i int) (int, error) { return (*s)[i], nil })
	synctest.Test(t, func(t *testing.T) {
		ctx := t.Context()
		n := rafttest.New(t, 1, app.NewMachine, quiet).Node("n1")
		require.Panics(t, func() { _, _ = at.Do(ctx, n, 0) })
		must(push.Do(ctx, n, 1))
		_, err := push.Do(ctx, n, 0, typed.Key("a"))
		requireFails(t, err, raft.ErrFailed, raft.Committed)
		_, err = at.Do(ctx, n, 1, node.Mode(node.Stale))
		require.ErrorIs(t, err, raft.ErrFailed, "nobody sees half a command")
		<-n.Done()
		require.ErrorContains(t, n.Err(), "divide by zero")
	})
}

// picky can be encoded, but not always decoded.
type picky string

func (p picky) MarshalBinary() ([]byte, error) { return []byte(p), nil }

func (p *picky) UnmarshalBinary(b []byte) error {
	*p = picky(b)
	if *p == "bad" {
		return errors.New("not that")
	}
	return nil
}

func TestValuesThatCantBeEncoded(t *testing.T) {
	type ring struct {
		Next *ring `codec:",unshared"`
		Name picky
	}
	app := typed.New[ring](typed.NoRollback())
	closeRing := typed.Command(app, "close", func(r *ring, _ raft.Entry, _ *ring) (*ring, error) {
		r.Next = r
		return r, nil
	})
	d := newDirect(t, app.NewMachine())
	cycle := &ring{}
	cycle.Next = cycle
	for _, arg := range []*ring{cycle, {Name: "bad"}} {
		_, err := closeRing.Do(t.Context(), d, arg)
		requireFails(t, err, nil, raft.NotAppended)
		require.Contains(t, panicOf(func() { closeRing.Encode(arg) }), "argument can't be encoded")
	}
	require.Zero(t, d.entry.Index)

	_, err := closeRing.Do(t.Context(), d, nil, typed.Key("a"))
	requireFails(t, err, nil, raft.Committed)
	_, err = d.machines[0].Snapshot()
	require.ErrorContains(t, err, "contains itself")
}

func TestAnotherApplicationIsRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newQueue()
		n := rafttest.New(t, 1, bank.NewMachine).Node("n1")
		_, err := q.enqueue.Do(t.Context(), n, "one")
		requireFails(t, err, nil, raft.NotAppended)
		_, err = q.next.Do(t.Context(), n, none{})
		require.ErrorContains(t, err, "is not from NewMachine of this App")
		_, err = q.next.Do(t.Context(), newDirect(t), none{})
		require.ErrorIs(t, err, errors.ErrUnsupported)
		must(n.Apply(t.Context(), nil)) // a barrier
		must(pay.Do(t.Context(), n, Payment{}))
	})
}

type (
	savesOnly struct{}
	leads     struct{}
)

func (savesOnly) Snapshot() (fsm.Saver, error) { return nil, nil }
func (leads) OnLeaderStart(raft.Term)          {}
func (leads) OnLeaderStop(error)               {}

func TestMistakesAreFoundAtRegistration(t *testing.T) {
	type secret struct{ key string }
	_ = secret{}.key
	q, sealed := newQueue(), newQueue()
	sealed.NewMachine()
	enqueue := func(app queueApp, name string, opts ...typed.Option) func() {
		return func() { typed.Command(app.App, name, (*Queue).Enqueue, opts...) }
	}
	for want, register := range map[string]func(){
		"typed.New[typed_test.secret]: secret.key is not exported": func() { typed.New[secret]() },
		`typed.Command "a": in the argument, secret.key is not exported`: func() {
			typed.Command(q.App, "a", func(*Queue, raft.Entry, secret) (int, error) { return 0, nil })
		},
		`typed.Query "a": in the result, interface {} is an interface`: func() {
			typed.Query(q.App, "a", func(*Queue, none) (any, error) { return 0, nil })
		},
		"use the struct itself": func() { typed.New[*Queue]() },
		"needs both Snapshot":   func() { typed.New[savesOnly]() },
		"would never be called": func() { typed.New[leads]() },
		"Since is an option of Command": func() {
			typed.Query(q.App, "a", (*Queue).Next, typed.Since(2))
		},
		"must not be negative":          func() { typed.New[Queue](typed.KeyLimits(0, -1, 0)) },
		"a function is nil":             func() { typed.New[Queue](typed.Codec(nil, nil)) },
		"KeyLimits is an option of New": enqueue(q, "a", typed.KeyLimits(0, 0, 0)),
		"one is nil":                    enqueue(q, "a", typed.Errors(nil)),
		"two have the text":             enqueue(q, "a", typed.Errors(errors.New(errEmpty.Error()))),
		"the name is taken":             enqueue(q, "claim"),
		"a name has 1 to 255 bytes":     enqueue(q, ""),
		"NewMachine was called already": enqueue(sealed, "a"),
	} {
		require.Contains(t, panicOf(register), want)
	}
}

func TestMapsOfTheStateAreNeverNil(t *testing.T) {
	type counts struct {
		Of struct{ Names map[string]int }
	}
	app := typed.New[counts](typed.NoRollback())
	count := typed.Command(app, "count", func(c *counts, _ raft.Entry, _ none) (int, error) {
		c.Of.Names["ann"]++
		defer func() { c.Of.Names = nil }()
		return len(c.Of.Names), nil
	})
	d := newDirect(t, app.NewMachine(), restored(app.NewMachine(), app.NewMachine()))
	for range 2 {
		require.Equal(t, 1, must(count.Do(t.Context(), d, none{})))
	}
}

func strictJSON(b []byte, v any) error {
	d := json.NewDecoder(bytes.NewReader(b))
	d.DisallowUnknownFields()
	return d.Decode(v)
}

func TestCodec(t *testing.T) {
	type total struct{ Sum *big.Int }
	require.Contains(t, panicOf(func() { typed.New[total]() }), "is not exported")
	typed.New[total](typed.NoRollback(), typed.Codec(json.Marshal, strictJSON))

	q, packed := newQueue(typed.Codec(json.Marshal, strictJSON)), newQueue()
	d := newDirect(t, q.NewMachine())
	job := must(q.enqueue.Do(t.Context(), d, "one", typed.Key("a")))
	require.Contains(t, string(snapshotOf(d.machines[0])), `{"Jobs":[{"ID":1,"Payload":"one"`)
	d.machines = append(d.machines, restored(q.NewMachine(), d.machines[0]))
	require.Equal(t, job, must(q.claim.Do(t.Context(), d, "ann")))

	require.ErrorContains(t, applyError(packed.NewMachine(), d.entry.Data), "another codec")
	require.ErrorContains(t, packed.NewMachine().Restore(streamOf(snapshotOf(d.machines[0]))),
		"another codec")
}

func TestEncodedCommands(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, q := t.Context(), newQueue()
		n := rafttest.New(t, 1, q.NewMachine, rafttest.WithSessions()).Node("n1")
		r := must(must(n.NewSession(ctx)).Apply(ctx, q.enqueue.Encode("one")))
		require.Equal(t, r.Index, must(q.enqueue.Result(r.Value)).ID)
		must(q.claim.Do(ctx, n, "ann"))
		var payloads []string
		for e, err := range n.ReadLog(ctx, 1) {
			if payload, ok := q.enqueue.Decode(must(e, err).Data); ok {
				payloads = append(payloads, payload)
			}
		}
		require.Equal(t, []string{"one"}, payloads)
	})
}

func TestVerifyAndBackups(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, q := t.Context(), newQueue()
		g := rafttest.New(t, 3, q.NewMachine)
		for _, worker := range []string{"a", "b", "c", "d", "e", "f", "g", "h", "i"} {
			must(q.enqueue.Do(ctx, g.Node("n1"), "job", typed.Key(worker)))
			must(q.claim.Do(ctx, g.Node("n2"), worker))
		}
		must(g.Node("n3").Snapshot(ctx))
		g.Restart("n3")
		g.SameState()
		v := must(g.Node("n1").Verify(ctx))
		require.Len(t, v.Agreed, 3)

		other := rafttest.New(t, 1, bank.NewMachine).Node("n1")
		must(pay.Do(ctx, other, Payment{"mint", "ann", 1}))
		var backup bytes.Buffer
		must(other.Backup(ctx, &backup))
		err := g.Node("n1").Restore(ctx, node.Act(&backup))
		require.ErrorIs(t, err, raft.ErrFormat)
		require.ErrorContains(t, err, `has no field "Balances"`)
		require.Len(t, must(q.all.Do(ctx, g.Node("n1"), none{})).Claimed, 9)
	})
}

func TestUnderTheAutopilotAndInAHost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, q, network := t.Context(), newQueue(), transport.NewNetwork(1)
		listen := func(addr string) transport.Transport {
			tr := network.Transport(addr)
			t.Cleanup(func() { _ = tr.Close() })
			return tr
		}
		pilot := must(autopilot.Start(ctx,
			node.Options{ID: "p", Dir: t.TempDir(), Transport: listen("p:1"), StateMachine: q.NewMachine()},
			autopilot.Options{Seeds: []string{"p:1"}, Expect: 1, Admit: autopilot.AdmitAll}))
		defer func() { require.NoError(t, pilot.Stop(ctx)) }()
		host := must(node.NewHost(node.HostOptions{ID: "h", Dir: t.TempDir(), Transport: listen("h:1")}))
		defer func() { require.NoError(t, host.Stop(ctx)) }()
		members := map[string]*node.Node{"alone": pilot.Node()}
		for _, tenant := range []raft.GroupID{"acme", "zeta"} {
			must(host.Start(node.Options{Group: tenant, StateMachine: q.NewMachine(),
				Peers: []raft.Peer{{ID: "h", Addr: "h:1"}}, Bootstrap: node.BootstrapIfEmpty}))
			members[string(tenant)], _ = host.Group(tenant)
		}
		for name, n := range members {
			must(q.enqueue.Do(ctx, n, name, typed.Key("the same in each group")))
		}
		for name, n := range members {
			require.Equal(t, name, must(q.next.Do(ctx, n, none{})).Payload)
		}
	})
}
