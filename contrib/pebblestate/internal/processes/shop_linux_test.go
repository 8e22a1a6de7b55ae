package processes

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net/http"
	"os"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/jraft-go/jraft/contrib/pebblestate"
	"github.com/jraft-go/jraft/internal/kv"
	"github.com/jraft-go/jraft/internal/test/launch"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/service"
	"github.com/jraft-go/jraft/snapshot"
	"github.com/jraft-go/jraft/typed"
)

// This file is the program under test. Each order has a unique serial number, and is shipped by an alarm.

type shop struct {
	Orders typed.Map[string, order]
	// Placements and Shipments are sums over the orders. They are not in a Map, and so are stored in another way.
	Placements, Shipments int
	Events                typed.Log[string]
}

type order struct {
	ID, Serial, Note string
	Due              time.Time
	Open             bool
	// Placements and Shipments count how often each has happened to this order.
	Placements, Shipments int
}

type totals struct{ Orders, Placements, Shipments int }

func orders(s *shop) *typed.Map[string, order] { return &s.Orders }

var (
	app      = typed.New[shop]()
	bySerial = typed.Index[string](app, "serial", orders, "Serial", typed.Unique())
	byDue    = typed.Index[time.Time](app, "due", orders, "Due", typed.Where("Open"))
	events   = typed.Feed(app, "events", func(s *shop) *typed.Log[string] { return &s.Events })
	_        = typed.Alarm(app, "ship", nextDue, ship)

	place = typed.Command(app, "place", func(s *shop, e raft.Entry, o order) (bool, error) {
		earlier, _ := s.Orders.Get(o.ID)
		o.Placements, o.Open, o.Due = earlier.Placements+1, true, e.Time.Add(50*time.Millisecond)
		s.Orders.Set(o.ID, o)
		s.Placements++
		s.Events.Append(e, o.ID, "placed")
		return true, nil
	})
	find = typed.Query(app, "find", func(s *shop, serial string) (string, error) {
		o, _ := bySerial.Get(s, serial)
		return o.ID, nil
	})
	count = typed.Query(app, "count", func(s *shop, _ struct{}) (totals, error) {
		return totals{s.Orders.Len(), s.Placements, s.Shipments}, nil
	})
)

func nextDue(s *shop) time.Time {
	for _, o := range byDue.Range(s, typed.Range[time.Time]{}) {
		return o.Due
	}
	return time.Time{}
}

func ship(s *shop, e raft.Entry) {
	var due []order
	for _, o := range byDue.Range(s, typed.Range[time.Time]{}.Before(e.Time.Add(1))) {
		due = append(due, o)
	}
	for _, o := range due {
		o.Open = false
		o.Shipments++
		s.Orders.Set(o.ID, o)
		s.Shipments++
		s.Events.Append(e, o.ID, "shipped")
	}
}

func routes(n *node.Node, mux *http.ServeMux) {
	mux.HandleFunc("POST /orders", func(w http.ResponseWriter, r *http.Request) {
		o := order{ID: r.FormValue("id"), Serial: r.FormValue("serial"), Note: r.FormValue("note")}
		_, err := place.Do(r.Context(), n, o, typed.Key(o.ID))
		if errors.Is(err, typed.ErrDuplicate) {
			service.Reply(w, false, nil)
			return
		}
		service.Reply(w, true, err)
	})
	mux.HandleFunc("GET /serials/{serial}", func(w http.ResponseWriter, r *http.Request) {
		mode := node.ReadOption{}
		if r.FormValue("stale") != "" {
			mode = node.Mode(node.Stale)
		}
		id, err := find.Do(r.Context(), n, r.PathValue("serial"), mode)
		service.Reply(w, id, err)
	})
	mux.HandleFunc("GET /totals", func(w http.ResponseWriter, r *http.Request) {
		all, err := count.Do(r.Context(), n, struct{}{})
		service.Reply(w, all, err)
	})
	mux.HandleFunc("GET /serials/{serial}/watch", func(w http.ResponseWriter, r *http.Request) {
		for id, err := range find.Watch(service.StreamContext(r), n, r.PathValue("serial")) {
			if err != nil || json.NewEncoder(w).Encode(id) != nil || http.NewResponseController(w).Flush() != nil {
				return
			}
		}
	})
}

// programVariable makes the test binary run the shop.
const programVariable = "JRAFT_TEST_SHOP"

func TestMain(m *testing.M) {
	if os.Getenv(programVariable) == "" {
		m.Run()
		return
	}
	run := runShop
	if os.Getenv(notesVariable) != "" {
		run = runNotes
	}
	if os.Getenv(deskVariable) != "" {
		run = runDesk
	}
	err := run()
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
	}
	os.Exit(service.ExitCode(err))
}

func runShop() error {
	set := flag.NewFlagSet("shop", flag.ExitOnError)
	config := service.Flags(set, service.Config{Name: "shop", Authorize: launch.AllowAll})
	engine := &trappedEngine{Engine: pebblestate.New(pebblestate.Cache(1 << 20))}
	set.Int64Var(&engine.dieAt, "die-at", 0, "the `number` of the commit to the store during which the process is killed")
	set.IntVar(&engine.checkpointBytes, "checkpoint", 64<<10, "the `size` of the changes that start a checkpoint")
	receiver := set.String("receiver", "", "the `URL` that gets the events")
	_ = set.Parse(os.Args[1:]) // exits after an error
	config.Node.State = engine
	// The log is short, so that a member that has lost its store needs the leader's snapshot.
	config.Node.Snapshot = snapshot.Policy{Bytes: 512 << 10, TrailingEntries: 100}

	events.Deliver("receiver", func(ctx context.Context, _ string, batch []typed.Event[string]) error {
		body, err := json.Marshal(batch)
		if err != nil {
			return err
		}
		return call(ctx, "POST", *receiver, bytes.NewReader(body), nil)
	})
	return service.Run(context.Background(), config, app, routes)
}

// trappedEngine takes checkpoints often, and can kill the process while it writes to the store.
type trappedEngine struct {
	kv.Engine
	dieAt           int64
	checkpointBytes int
	commits         atomic.Int64
}

func (e *trappedEngine) CheckpointBytes() int { return e.checkpointBytes }

func (e *trappedEngine) OpenStore(ctx context.Context, o kv.Options) (kv.Store, error) {
	s, err := e.Engine.OpenStore(ctx, o)
	if err != nil {
		return nil, err
	}
	return trappedStore{s, e}, nil
}

type trappedStore struct {
	kv.Store
	engine *trappedEngine
}

func (s trappedStore) NewBatch() kv.Batch { return trappedBatch{s.Store.NewBatch(), s.engine} }

type trappedBatch struct {
	kv.Batch
	engine *trappedEngine
}

const dyingLine = "the process kills itself"

func (b trappedBatch) Commit() error {
	if b.engine.commits.Add(1) == b.engine.dieAt {
		slog.Info(dyingLine, "commit", b.engine.dieAt)
		// The delay spreads the deaths over the commit, and the flush that follows it.
		time.AfterFunc(rand.N(2*time.Millisecond), func() { _ = syscall.Kill(os.Getpid(), syscall.SIGKILL) })
	}
	return b.Batch.Commit()
}
