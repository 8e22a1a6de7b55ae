//go:build unix

package chaos

import (
	"context"
	"crypto/rand"
	"flag"
	"log"
	"net/http"
	"strconv"
	"sync"

	"github.com/jraft-go/jraft/internal/test/launch"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/service"
	"github.com/jraft-go/jraft/typed"
)

// This file is an ordinary program of package service, which knows nothing of witnesses.

var isService = flag.Bool("service", false, "run a service; its flags follow after --")

type store struct {
	Registers typed.Map[int, int64]
	Blobs     typed.Map[int, []byte]
}

type assignment struct {
	Key   int
	Value int64
}

var (
	storeApp = typed.New[store]()

	swap = typed.Command(storeApp, "swap", func(s *store, _ raft.Entry, a assignment) (int64, error) {
		old, _ := s.Registers.Get(a.Key)
		s.Registers.Set(a.Key, a.Value)
		return old, nil
	})
	load = typed.Query(storeApp, "load", func(s *store, key int) (int64, error) {
		value, _ := s.Registers.Get(key)
		return value, nil
	})
	addBlob = typed.Command(storeApp, "add", func(s *store, _ raft.Entry, blob []byte) (int, error) {
		s.Blobs.Set(s.Blobs.Len(), blob)
		return s.Blobs.Len(), nil
	})
	countBlobs = typed.Query(storeApp, "count", func(s *store, _ struct{}) (int, error) {
		return s.Blobs.Len(), nil
	})
)

const (
	blobBytes = 256 << 10
	burst     = 256 * 100 // commands of one POST /burst
)

func serveService() {
	set := flag.NewFlagSet("", flag.ExitOnError)
	config := service.Flags(set, service.Config{Name: "chaos", Authorize: launch.AllowAll})
	_ = set.Parse(flag.Args()) // it exits
	if err := service.Run(context.Background(), config, storeApp, storeRoutes); err != nil {
		log.Fatal(err)
	}
}

func storeRoutes(n *node.Node, mux *http.ServeMux) {
	mux.HandleFunc("POST /registers/{key}/{value}", func(w http.ResponseWriter, r *http.Request) {
		key, _ := strconv.Atoi(r.PathValue("key"))
		value, _ := strconv.ParseInt(r.PathValue("value"), 10, 64)
		old, err := swap.Do(r.Context(), n, assignment{key, value})
		service.Reply(w, old, err)
	})
	mux.HandleFunc("GET /registers/{key}", func(w http.ResponseWriter, r *http.Request) {
		key, _ := strconv.Atoi(r.PathValue("key"))
		value, err := load.Do(r.Context(), n, key)
		service.Reply(w, value, err)
	})
	mux.HandleFunc("POST /blobs", func(w http.ResponseWriter, r *http.Request) {
		blob := make([]byte, blobBytes)
		_, _ = rand.Read(blob) // never fails
		count, err := addBlob.Do(r.Context(), n, blob)
		service.Reply(w, count, err)
	})
	mux.HandleFunc("GET /blobs", func(w http.ResponseWriter, r *http.Request) {
		count, err := countBlobs.Do(r.Context(), n, struct{}{})
		service.Reply(w, count, err)
	})
	mux.HandleFunc("POST /burst", func(w http.ResponseWriter, r *http.Request) {
		var writers sync.WaitGroup
		for range 256 {
			writers.Go(func() {
				for range burst / 256 {
					_, _ = swap.Do(r.Context(), n, assignment{Key: -1}) // the caller looks at the log
				}
			})
		}
		writers.Wait()
		service.Reply(w, 0, nil)
	})
}
