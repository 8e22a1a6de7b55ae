// Coord is a small coordination service: keys with revisions and compare-and-swap, leases and locks that expire, a
// watch that resumes, and a webhook. docs/service/TIMERS_AND_FEEDS.md explains the features that it uses.
//
//	go run ./examples/coord
//	curl -N 'localhost:8080/watch?prefix=locks/' &
//	curl -d ttl=30s localhost:8080/leases                      # {"id":3,...}
//	curl -d '{"if":0,"lease":3}' localhost:8080/keys/locks/db  # takes the lock, or fails with 412
//	curl -X POST localhost:8080/leases/3                       # keeps it for another 30 s
//	go run ./examples/coord lock locks/db http://localhost:8080  # waits for the lock, and holds it until Ctrl-C
//
// With --tenants each tenant has a group. PUT /tenants/NAME creates one, and its routes are there.
package main

import (
	"context"
	"flag"
	"fmt"
	"log"
	"net/http"
	"os"
	"os/signal"
	"strconv"
	"time"

	"github.com/jraft-go/jraft/client"
	"github.com/jraft-go/jraft/cluster"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/service"
	"github.com/jraft-go/jraft/typed"
)

var (
	config  = service.Flags(flag.CommandLine, service.Config{Name: "coord"})
	tenants = flag.Bool("tenants", false, "run one group for each tenant")
	hookURL = flag.String("webhook", "", "a URL to which all changes are posted")
)

func main() {
	flag.Parse()
	if err := run(context.Background()); err != nil {
		log.Print(err)
		os.Exit(service.ExitCode(err))
	}
}

func run(ctx context.Context) error {
	if flag.Arg(0) == "lock" && flag.NArg() > 1 {
		return holdLock(ctx, flag.Arg(1), flag.Args()[2:])
	}
	if *hookURL != "" {
		changes.Deliver("webhook", webhook{url: *hookURL}.post)
	}
	if !*tenants {
		return service.Run(ctx, config, app, func(n *node.Node, mux *http.ServeMux) {
			routes(mux, "", func(*http.Request) typed.Target { return n })
		})
	}
	return service.RunCluster(ctx, config, app, func(c *cluster.Cluster, mux *http.ServeMux) {
		mux.HandleFunc("PUT /tenants/{name}", func(w http.ResponseWriter, r *http.Request) {
			service.Reply(w, "created", c.Create(r.Context(), r.PathValue("name")))
		})
		routes(mux, "/tenants/{name}", func(r *http.Request) typed.Target {
			return c.Group(r.PathValue("name"))
		})
	})
}

// holdLock is the command "lock KEY URL...". It prints the fencing token once it has the lock.
func holdLock(ctx context.Context, key string, urls []string) error {
	ctx, stop := signal.NotifyContext(ctx, os.Interrupt)
	defer stop()
	return withLock(ctx, &http.Client{Transport: client.New(urls...)}, key, func(ctx context.Context, token uint64) {
		fmt.Println(token)
		<-ctx.Done()
	})
}

func routes(mux *http.ServeMux, base string, group func(*http.Request) typed.Target) {
	mux.HandleFunc("POST "+base+"/keys/{key...}", func(w http.ResponseWriter, r *http.Request) {
		arg := Write{Key: r.PathValue("key")}
		if err := service.Decode(r, &arg); err != nil {
			service.Reply(w, struct{}{}, err)
			return
		}
		item, err := writeDuringUpgrade(r.Context(), group(r), arg)
		service.Reply(w, item, err)
	})
	mux.HandleFunc("GET "+base+"/keys/{key...}", func(w http.ResponseWriter, r *http.Request) {
		item, err := get.Do(r.Context(), group(r), r.PathValue("key"))
		service.Reply(w, item, err)
	})
	mux.HandleFunc("GET "+base+"/keys", func(w http.ResponseWriter, r *http.Request) {
		listing, err := list.Do(r.Context(), group(r), r.FormValue("prefix"))
		service.Reply(w, listing, err)
	})
	mux.HandleFunc("POST "+base+"/leases", func(w http.ResponseWriter, r *http.Request) {
		// An invalid ttl parses as 0, which the grant command rejects.
		ttl, _ := time.ParseDuration(r.FormValue("ttl"))
		lease, err := grant.Do(r.Context(), group(r), ttl)
		service.Reply(w, lease, err)
	})
	mux.HandleFunc("POST "+base+"/leases/{id}", func(w http.ResponseWriter, r *http.Request) {
		// A malformed ID parses as 0, which matches no lease.
		id, _ := strconv.ParseUint(r.PathValue("id"), 10, 64)
		lease, err := renew.Do(r.Context(), group(r), id)
		service.Reply(w, lease, err)
	})
	mux.HandleFunc("GET "+base+"/watch", func(w http.ResponseWriter, r *http.Request) {
		service.Events(w, r, changes, group(r), r.FormValue("prefix"))
	})
}
