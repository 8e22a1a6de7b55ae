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
type state struct{ Values typed.Map[string, []byte] }

var errNoKey = service.Error(http.StatusNotFound, "there is no such key")

func (s *state) put(e raft.Entry, r record) (raft.Index, error) {
	s.Values.Set(r.Key, r.Value)
	return e.Index, nil
}

func (s *state) load(e raft.Entry, batch []record) (raft.Index, error) {
	for _, r := range batch {
		s.Values.Set(r.Key, r.Value)
	}
	return e.Index, nil
}

func (s *state) get(key string) ([]byte, error) {
	if value, ok := s.Values.Get(key); ok {
		return value, nil
	}
	return nil, errNoKey
}

func (s *state) count(struct{}) (int, error) { return s.Values.Len(), nil }

// report reads every record, and counts those that have a whole value.
func (s *state) report(struct{}) (records int, _ error) {
	for _, value := range s.Values.All() {
		if len(value) == valueBytes {
			records++
		}
	}
	return records, nil
}

// runMember runs one member of the service, until it gets a signal.
func runMember(args []string) error {
	flags := flag.NewFlagSet(memberCommand, flag.ContinueOnError)
	config := service.Flags(flags, service.Config{Name: testbed.Cluster, Node: node.Options{Bootstrap: node.BootstrapIfEmpty}})
	cache := flags.Int64("cache", 0, "keep the state on disk, with a cache of so many `bytes`")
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

	app := typed.New[state](typed.Isolated())
	put, load := typed.Command(app, "put", (*state).put), typed.Command(app, "load", (*state).load)
	get, count := typed.Query(app, "get", (*state).get, typed.Errors(errNoKey)), typed.Query(app, "count", (*state).count)
	report := typed.Query(app, "report", (*state).report)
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
		mux.HandleFunc("POST /cpuprofile", func(w http.ResponseWriter, _ *http.Request) {
			if err := cpu.next(w); err != nil {
				http.Error(w, err.Error(), http.StatusInternalServerError)
			}
		})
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
