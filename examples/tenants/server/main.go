// Server is the job queue of examples/queue, with one Raft group for each tenant. Any process
// serves any tenant. docs/cluster/GUIDE.md explains it.
package main

import (
	"context"
	"flag"
	"log"
	"net/http"
	"os"
	"strconv"
	"time"

	"github.com/jraft-go/jraft/cluster"
	"github.com/jraft-go/jraft/service"
	"github.com/jraft-go/jraft/typed"
)

func main() {
	config := service.Flags(flag.CommandLine, service.Config{Name: "tenants"})
	flag.Parse()
	if err := service.RunCluster(context.Background(), config, app, routes); err != nil {
		log.Print(err)
		os.Exit(service.ExitCode(err))
	}
}

func routes(c *cluster.Cluster, mux *http.ServeMux) {
	mux.HandleFunc("PUT /tenants/{name}", func(w http.ResponseWriter, r *http.Request) {
		service.Reply(w, "created", c.Create(r.Context(), r.PathValue("name")))
	})
	mux.HandleFunc("DELETE /tenants/{name}", func(w http.ResponseWriter, r *http.Request) {
		service.Reply(w, "deleted", c.Delete(r.Context(), r.PathValue("name")))
	})
	mux.HandleFunc("GET /tenants", func(w http.ResponseWriter, r *http.Request) {
		names, err := c.Groups(r.Context())
		service.Reply(w, names, err)
	})

	tenant := func(r *http.Request) typed.Target { return c.Group(r.PathValue("name")) }
	mux.HandleFunc("POST /tenants/{name}/jobs", func(w http.ResponseWriter, r *http.Request) {
		payload := r.FormValue("payload")
		if payload == "" {
			http.Error(w, "need payload=TEXT", http.StatusBadRequest)
			return
		}
		job, err := enqueue.Do(r.Context(), tenant(r), payload)
		service.Reply(w, job, err)
	})
	mux.HandleFunc("POST /tenants/{name}/claims", func(w http.ResponseWriter, r *http.Request) {
		job, err := claim.Do(r.Context(), tenant(r), time.Minute)
		service.Reply(w, job, err)
	})
	mux.HandleFunc("DELETE /tenants/{name}/jobs/{id}", func(w http.ResponseWriter, r *http.Request) {
		id, _ := strconv.ParseUint(r.PathValue("id"), 10, 64) // a malformed ID matches no job
		job, err := ack.Do(r.Context(), tenant(r), id)
		service.Reply(w, job, err)
	})
	mux.HandleFunc("GET /tenants/{name}/jobs", func(w http.ResponseWriter, r *http.Request) {
		jobs, err := list.Do(r.Context(), tenant(r), 100)
		service.Reply(w, jobs, err)
	})
}
