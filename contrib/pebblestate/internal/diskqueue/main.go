// Diskqueue is the program that test/kubernetes runs with its state on disk. It takes jobs as examples/queue does, but
// keeps them in a Map with an index.
package main

import (
	"context"
	"flag"
	"log"
	"net/http"
	"os"

	"github.com/jraft-go/jraft/contrib/pebblestate"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/service"
	"github.com/jraft-go/jraft/typed"
)

type queue struct{ Jobs typed.Map[int, job] }

type job struct {
	ID      int
	Payload string
}

var (
	app       = typed.New[queue](typed.Isolated())
	byPayload = typed.Index[string](app, "by-payload", func(q *queue) *typed.Map[int, job] { return &q.Jobs }, "Payload")
	enqueue   = typed.Command(app, "enqueue", (*queue).enqueue)
	find      = typed.Query(app, "find", (*queue).find)
)

func (q *queue) enqueue(_ raft.Entry, payload string) (job, error) {
	j := job{ID: q.Jobs.Len() + 1, Payload: payload}
	q.Jobs.Set(j.ID, j)
	return j, nil
}

// find returns the IDs of the jobs with a payload. It reads both the index and the records.
func (q *queue) find(payload string) (ids []int, err error) {
	for _, j := range byPayload.Range(q, typed.Equal(payload)) {
		ids = append(ids, j.ID)
	}
	return ids, nil
}

func routes(n *node.Node, mux *http.ServeMux) {
	mux.HandleFunc("POST /jobs", func(w http.ResponseWriter, r *http.Request) {
		j, err := enqueue.Do(r.Context(), n, r.FormValue("payload"), service.Key(r, ""))
		service.Reply(w, j, err)
	})
	mux.HandleFunc("GET /jobs", func(w http.ResponseWriter, r *http.Request) {
		ids, err := find.Do(r.Context(), n, r.FormValue("payload"))
		service.Reply(w, ids, err)
	})
}

func main() {
	config := service.Flags(flag.CommandLine, service.Config{Name: "queue", Node: node.Options{State: pebblestate.New()}})
	flag.Parse()
	if err := service.Run(context.Background(), config, app, routes); err != nil {
		log.Print(err)
		os.Exit(service.ExitCode(err))
	}
}
