//go:build linux

package main

import (
	"context"
	"flag"
	"hash/crc32"
	"net/http"
	"net/http/pprof"
	"runtime"
	"strconv"
	"syscall"
	"time"

	"github.com/jraft-go/jraft/cluster"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/service"
	"github.com/jraft-go/jraft/typed"
)

// serveCommand is the first argument of a server's process.
const serveCommand = "serve"

type shard struct{ Values typed.Map[string, string] }
type record struct{ Key, Value string }

var (
	app = typed.New[shard](typed.Isolated())
	put = typed.Command(app, "put", func(s *shard, _ raft.Entry, r record) (string, error) {
		s.Values.Set(r.Key, r.Value)
		return "", nil
	})
	get = typed.Query(app, "get", func(s *shard, key string) (string, error) {
		value, _ := s.Values.Get(key)
		return value, nil
	})
)

func groupOf(key string, groups int) int {
	return int(crc32.ChecksumIEEE([]byte(key)) % uint32(groups))
}
func groupName(number int) string { return "g" + strconv.Itoa(number) }

// usage is what a server has used since its start.
type usage struct {
	CPU         time.Duration
	Allocations uint64
}

func routes(mux *http.ServeMux, mode node.ReadMode, target func(key string) typed.Target) {
	mux.HandleFunc("PUT /keys/{key}", func(w http.ResponseWriter, r *http.Request) {
		in := record{Key: r.PathValue("key")}
		err := service.Decode(r, &in.Value)
		if err == nil {
			_, err = put.Do(r.Context(), target(in.Key), in, service.Key(r, ""))
		}
		service.Reply(w, "", err)
	})
	mux.HandleFunc("GET /keys/{key}", func(w http.ResponseWriter, r *http.Request) {
		value, err := get.Do(r.Context(), target(r.PathValue("key")), r.PathValue("key"), node.Mode(mode))
		service.Reply(w, value, err)
	})
	mux.HandleFunc("GET /usage", func(w http.ResponseWriter, _ *http.Request) {
		var memory runtime.MemStats
		runtime.ReadMemStats(&memory)
		var times syscall.Rusage
		err := syscall.Getrusage(syscall.RUSAGE_SELF, &times)
		service.Reply(w, usage{time.Duration(times.Utime.Nano() + times.Stime.Nano()), memory.Mallocs}, err)
	})
	mux.HandleFunc("GET /profile", pprof.Profile)
}

// serve runs one process of a cluster, or a member of a single group.
func serve(args []string) error {
	flags := flag.NewFlagSet(serveCommand, flag.ContinueOnError)
	groups := flags.Int("groups", 0, "number of the cluster's groups, or 0 for a single group")
	leases := flags.Bool("leases", false, "serve gets by the leader's lease")
	config := service.Flags(flags, service.Config{Name: "scale", Node: node.Options{Bootstrap: node.BootstrapIfEmpty}})
	if err := flags.Parse(args); err != nil {
		return err
	}
	// The processes compete for the same cores, so one may seem slow at any time.
	config.Node.KeepSlowLeader = true
	mode := node.ReadIndex
	if *leases {
		config.Node.LeaseReads, mode = true, node.Lease
	}
	if *groups == 0 {
		return service.Run(context.Background(), config, app, func(n *node.Node, mux *http.ServeMux) {
			routes(mux, mode, func(string) typed.Target { return n })
		})
	}
	return service.RunCluster(context.Background(), config, app, func(c *cluster.Cluster, mux *http.ServeMux) {
		routes(mux, mode, func(key string) typed.Target { return c.Group(groupName(groupOf(key, *groups))) })
		mux.HandleFunc("PUT /groups/{name}", func(w http.ResponseWriter, r *http.Request) {
			service.Reply(w, "", c.Create(r.Context(), r.PathValue("name")))
		})
		mux.HandleFunc("GET /health", func(w http.ResponseWriter, r *http.Request) {
			health, err := c.Health(r.Context())
			service.Reply(w, health, err)
		})
	})
}
