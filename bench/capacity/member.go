//go:build linux

package main

import (
	"bytes"
	"context"
	"flag"
	"io"
	"net/http"
	"runtime/pprof"
	"slices"
	"sync"
	"time"

	"github.com/jraft-go/jraft/bench/internal/testbed"
	"github.com/jraft-go/jraft/contrib/pebblestate"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/service"
	"github.com/jraft-go/jraft/typed"
)

// state is the state of the measured service.
type state[V value[V]] struct{ Values typed.Map[string, V] }

var errNoKey = service.Error(http.StatusNotFound, "there is no such key")

func (s *state[V]) set(r record) {
	var form V
	s.Values.Set(r.Key, form.from(r.Value))
}

func (s *state[V]) put(e raft.Entry, r record) (raft.Index, error) {
	s.set(r)
	return e.Index, nil
}

func (s *state[V]) load(e raft.Entry, batch []record) (raft.Index, error) {
	for _, r := range batch {
		s.set(r)
	}
	return e.Index, nil
}

func (s *state[V]) get(key string) ([]byte, error) {
	if value, ok := s.Values.Get(key); ok {
		return value.bytes(), nil
	}
	return nil, errNoKey
}

func (s *state[V]) count(struct{}) (int, error) { return s.Values.Len(), nil }

// report reads every record, and counts those that have a whole value.
func (s *state[V]) report(struct{}) (records int, _ error) {
	for _, value := range s.Values.All() {
		if len(value.bytes()) == valueBytes {
			records++
		}
	}
	return records, nil
}

// runMember runs one member of the service, until it gets a signal.
func runMember(args []string) error {
	flags := flag.NewFlagSet(memberCommand, flag.ContinueOnError)
	config := service.Flags(flags, service.Config{Name: testbed.Cluster, Node: node.Options{Bootstrap: node.BootstrapIfEmpty}})
	config.Authorize = func(*http.Request) error { return nil } // it has only generated data, and listens on loopback
	cache := flags.Int64("cache", 0, "keep the state on disk, with a cache of so many `bytes`")
	indexes := flags.Bool("indexes", false, "give the Map two indexes")
	shards := flags.Int("groups", 0, "run a cluster with so many groups")
	profile := flags.Bool("profile", false, "profile the CPU from the start")
	if err := flags.Parse(args); err != nil {
		return err
	}
	if *cache > 0 {
		config.Node.State = pebblestate.New(pebblestate.Cache(*cache))
	}
	var cpu cpuProfiler
	if *profile {
		if err := cpu.next(io.Discard); err != nil {
			return err
		}
	}
	if *shards > 0 {
		return serveCluster(config, *shards, &cpu)
	}
	if *indexes {
		return serve(config, newIndexedApp(), &cpu)
	}
	return serve(config, typed.New[state[plainValue]](typed.Isolated()), &cpu)
}

func serve[V value[V]](config *service.Config, app *typed.App[state[V]], cpu *cpuProfiler) error {
	put, load := typed.Command(app, "put", (*state[V]).put), typed.Command(app, "load", (*state[V]).load)
	get, count := typed.Query(app, "get", (*state[V]).get, typed.Errors(errNoKey)), typed.Query(app, "count", (*state[V]).count)
	report := typed.Query(app, "report", (*state[V]).report)
	return service.Run(context.Background(), config, app, func(n *node.Node, mux *http.ServeMux) {
		mux.HandleFunc("PUT /kv/{key}", func(w http.ResponseWriter, r *http.Request) {
			var at raft.Index
			value, err := io.ReadAll(r.Body)
			if err == nil {
				at, err = put.Do(r.Context(), n, record{r.PathValue("key"), value}, service.Key(r, ""))
			}
			service.Reply(w, at, err)
		})
		mux.HandleFunc("POST /kv", func(w http.ResponseWriter, r *http.Request) {
			var at raft.Index
			batch, err := readBatch(r)
			if err == nil {
				at, err = load.Do(r.Context(), n, batch)
			}
			service.Reply(w, at, err)
		})
		mux.HandleFunc("GET /kv/{key}", func(w http.ResponseWriter, r *http.Request) {
			value, err := get.Do(r.Context(), n, r.PathValue("key"))
			service.Reply(w, value, err)
		})
		mux.HandleFunc("GET /count", func(w http.ResponseWriter, r *http.Request) {
			records, err := count.Do(r.Context(), n, struct{}{})
			service.Reply(w, records, err)
		})
		mux.HandleFunc("GET /report", func(w http.ResponseWriter, r *http.Request) {
			// A report over many millions of records takes longer than the service's timeout.
			_ = http.NewResponseController(w).SetWriteDeadline(time.Time{})
			records, err := report.Do(context.WithoutCancel(r.Context()), n, struct{}{})
			service.Reply(w, records, err)
		})
		mux.HandleFunc("GET /status", func(w http.ResponseWriter, _ *http.Request) {
			s := n.Status()
			service.Reply(w, status{Term: uint64(s.Term), Leads: s.Role == node.Leader, NoVote: len(s.NoVote)}, nil)
		})
		mux.Handle("POST /cpuprofile", cpu)
	})
}

// readBatch decodes a request's body, which has keys and values of fixed sizes, one after the other.
func readBatch(r *http.Request) ([]record, error) {
	if r.ContentLength < 0 || r.ContentLength > maxBatch*recordBytes || r.ContentLength%recordBytes != 0 {
		return nil, service.Error(http.StatusBadRequest, "the body is no batch of records")
	}
	body := make([]byte, r.ContentLength)
	if _, err := io.ReadFull(r.Body, body); err != nil {
		return nil, err
	}
	batch := make([]record, 0, len(body)/recordBytes)
	for b := range slices.Chunk(body, recordBytes) {
		batch = append(batch, record{string(b[:keyBytes]), b[keyBytes:]})
	}
	return batch, nil
}

// cpuProfiler takes consecutive CPU profiles. The route /raft/debug/pprof/profile can't profile a phase, because it needs
// the duration in advance, and would miss the start of the process.
type cpuProfiler struct {
	mu      sync.Mutex
	profile bytes.Buffer
}

func (p *cpuProfiler) ServeHTTP(w http.ResponseWriter, _ *http.Request) {
	if err := p.next(w); err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
	}
}

// next ends the current profile, if there is one, writes it to w, and begins another.
func (p *cpuProfiler) next(w io.Writer) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	pprof.StopCPUProfile()
	if _, err := p.profile.WriteTo(w); err != nil {
		return err
	}
	return pprof.StartCPUProfile(&p.profile)
}
