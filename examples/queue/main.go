// Queue is a replicated job queue with an HTTP API. docs/service/TUTORIAL.md explains it.
package main

import (
	"context"
	"flag"
	"log"
	"net/http"
	"os"
	"strconv"
	"time"

	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/service"
)

func main() {
	config := service.Flags(flag.CommandLine, service.Config{Name: "queue"})
	flag.Parse()
	if err := service.Run(context.Background(), config, app, routes); err != nil {
		log.Print(err)
		os.Exit(service.ExitCode(err))
	}
}

func routes(n *node.Node, mux *http.ServeMux) {
	mux.HandleFunc("POST /jobs", func(w http.ResponseWriter, r *http.Request) {
		payload := r.FormValue("payload")
		if payload == "" {
			http.Error(w, "need payload=TEXT", http.StatusBadRequest)
			return
		}
		job, err := enqueue.Do(r.Context(), n, payload)
		service.Reply(w, job, err)
	})
	mux.HandleFunc("POST /claims", func(w http.ResponseWriter, r *http.Request) {
		job, err := claim.Do(r.Context(), n, time.Minute)
		service.Reply(w, job, err)
	})
	mux.HandleFunc("DELETE /jobs/{id}", func(w http.ResponseWriter, r *http.Request) {
		id, _ := strconv.ParseUint(r.PathValue("id"), 10, 64) // a malformed ID matches no job
		job, err := ack.Do(r.Context(), n, id)
		service.Reply(w, job, err)
	})
	mux.HandleFunc("GET /jobs", func(w http.ResponseWriter, r *http.Request) {
		jobs, err := list.Do(r.Context(), n, 100)
		service.Reply(w, jobs, err)
	})
}
