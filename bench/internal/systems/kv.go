//go:build !older || service

package systems

import (
	"context"
	"errors"
	"flag"
	"io"
	"log/slog"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"time"

	"github.com/jraft-go/jraft/bench/internal/control"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/service"
	"github.com/jraft-go/jraft/typed"
)

// kv is the state of a key-value service, written as the manual says.
type kv struct {
	Values  typed.Map[string, []byte]
	Applied control.Digest // the digest of all puts
}

type pair struct {
	Key   string
	Value []byte
}

// keyRange is a range of keys, by their numbers, and the size of their values.
type keyRange struct{ First, Count, Bytes int }

var errNoKey = service.Error(http.StatusNotFound, "there is no such key")

// kvProgram is the typed application of the key-value service, with its commands and queries.
type kvProgram struct {
	app     *typed.App[kv]
	put     *typed.CommandOf[pair, raft.Index]
	fill    *typed.CommandOf[keyRange, int]
	get     *typed.QueryOf[string, []byte]
	applied *typed.QueryOf[struct{}, control.Digest]
}

func newKVProgram(opts ...typed.Option) kvProgram {
	app := typed.New[kv](opts...)
	return kvProgram{
		app:     app,
		put:     typed.Command(app, "put", (*kv).put),
		fill:    typed.Command(app, "fill", (*kv).fill),
		get:     typed.Query(app, "get", (*kv).get, typed.Errors(errNoKey)),
		applied: typed.Query(app, "applied", (*kv).applied),
	}
}

func (s *kv) put(e raft.Entry, p pair) (raft.Index, error) {
	s.Values.Set(p.Key, p.Value)
	s.Applied.Add(p.Value)
	return e.Index, nil
}

// fill sets many keys in one command, which builds a large state faster than clients could.
func (s *kv) fill(_ raft.Entry, r keyRange) (keys int, _ error) {
	value, chance := make([]byte, r.Bytes), rand.NewChaCha8([32]byte{})
	for i := range r.Count {
		_, _ = chance.Read(value) // never fails
		s.Values.Set(keyName(r.First+i), value)
	}
	return s.Values.Len(), nil
}

func (s *kv) get(key string) ([]byte, error) {
	if value, ok := s.Values.Get(key); ok {
		return value, nil
	}
	return nil, errNoKey
}

func (s *kv) applied(struct{}) (control.Digest, error) { return s.Applied, nil }

func (p kvProgram) routes(n *node.Node, mux *http.ServeMux) {
	mux.HandleFunc("PUT /kv/{key}", func(w http.ResponseWriter, r *http.Request) {
		var at raft.Index
		value, err := io.ReadAll(r.Body)
		if err == nil {
			at, err = p.put.Do(r.Context(), n, pair{r.PathValue("key"), value}, service.Key(r, ""))
		}
		service.Reply(w, at, err)
	})
	mux.HandleFunc("GET /kv/{key}", func(w http.ResponseWriter, r *http.Request) {
		value, err := p.get.Do(r.Context(), n, r.PathValue("key"))
		service.Reply(w, value, err)
	})
	mux.HandleFunc("GET /empty/{key}", func(http.ResponseWriter, *http.Request) {})
}

// kvServer is a member of the key-value service. Its clients are in another process.
type kvServer struct {
	server
	program kvProgram
	node    atomic.Pointer[node.Node] // nil until the service is running
	cancel  context.CancelFunc
	ended   chan error
}

func newKVServer(o MemberOptions) (system, error) {
	return &kvServer{server: server{addr: o.Addr}, program: newKVProgram(kvOptions(o.System)...)}, nil
}

// manyKeys enlarges the service's table of idempotency keys, so that clients that write at full speed don't fill it.
var manyKeys = typed.KeyLimits(time.Minute, 1<<22, 0)

func (s *kvServer) start(peers []control.Peer) error {
	var seeds []string
	for _, p := range peers {
		seeds = append(seeds, p.Port(control.PortMembers))
	}
	flags := flag.NewFlagSet(benchCluster, flag.ContinueOnError)
	config := service.Flags(flags, service.Config{Name: benchCluster, Node: node.Options{
		// Form the group automatically, without waiting for an operator to run "raftctl bootstrap".
		Bootstrap: node.BootstrapIfEmpty,
		Logger:    slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelError})),
	}})
	if err := flags.Parse([]string{
		"--id", s.self.ID, "--dir", filepath.Join(s.dir, "data"), "--tls", s.dir,
		"--addr", s.self.Port(control.PortMembers), "--http", s.self.Port(control.PortClients),
		"--seeds", strings.Join(seeds, ","),
	}); err != nil {
		return err
	}
	s.release()
	var ctx context.Context
	ctx, s.cancel = context.WithCancel(context.Background())
	s.ended = make(chan error, 1)
	go func() {
		s.ended <- service.Run(ctx, config, s.program.app, func(n *node.Node, mux *http.ServeMux) {
			s.program.routes(n, mux)
			s.node.Store(n)
		})
	}()
	return nil
}

func (s *kvServer) leads() bool {
	n := s.node.Load()
	return n != nil && n.Status().Role == node.Leader
}

func (s *kvServer) syncs() uint64 {
	if n := s.node.Load(); n != nil {
		return n.Metrics().Sync.Count
	}
	return 0
}

// digest returns the digest of the applied puts, or zero while the member has no state to read.
func (s *kvServer) digest() control.Digest {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	d, _ := s.program.applied.Do(ctx, s.node.Load(), struct{}{}, node.Mode(node.Stale))
	return d
}

func (s *kvServer) stop() error {
	if s.cancel == nil {
		return nil
	}
	s.cancel()
	return <-s.ended
}

func (s *kvServer) do(r control.Request) (a control.Answer, err error) {
	select {
	case err := <-s.ended:
		s.cancel = nil
		return a, errors.Join(errors.New("the service has ended"), err)
	default:
	}
	n, ctx := s.node.Load(), context.Background()
	if n == nil && r.Op == control.OpStatus {
		return a, nil
	} else if n == nil {
		return a, errors.New("the service does not run yet")
	}
	switch r.Op {
	case control.OpFill:
		const atOnce = 5000 // few enough that the member stays responsive
		for first := 0; first < r.Count && err == nil; first += atOnce {
			_, err = s.program.fill.Do(ctx, n, keyRange{first, min(atOnce, r.Count-first), r.Cell.Bytes})
		}
	default:
		return doOnNode(n, r)
	}
	return a, err
}
