// Largequeue is like examples/queue, but keeps its jobs in a typed.Map under IDs of 19 digits, and changes many at once.
package main

import (
	"context"
	"flag"
	"fmt"
	"log"
	"net/http"
	"strconv"
	"strings"

	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/service"
	"github.com/jraft-go/jraft/typed"
)

const firstID = 9_000_000_000_000_000_000

type queue struct {
	Added uint64
	Jobs  typed.Map[uint64, job]
}

type job struct {
	ID      uint64 `json:"id"`
	Payload string `json:"payload"`
}

func (q *queue) add(payload string) uint64 {
	id := firstID + q.Added
	q.Added++
	q.Jobs.Set(id, job{id, payload})
	return id
}

var (
	app     = typed.New[queue]()
	enqueue = typed.Command(app, "enqueue", func(q *queue, _ raft.Entry, payload string) (uint64, error) {
		return q.add(payload), nil
	})
	// fill adds jobs, some of which are too large for the argument of a process.
	fill = typed.Command(app, "fill", func(q *queue, _ raft.Entry, jobs int) (int, error) {
		for range jobs {
			payload := fmt.Sprintf("job %d: \"a\" & b+c\\ 100%%\n\x00😀", q.Added)
			if q.Added%5500 == 1 {
				payload += strings.Repeat("漢", 60_000)
			}
			q.add(payload)
		}
		return q.Jobs.Len(), nil
	})
	// purge deletes ten of every eleven jobs.
	purge = typed.Command(app, "purge", func(q *queue, _ raft.Entry, _ int) (int, error) {
		for i := range q.Added {
			if i%11 != 0 {
				q.Jobs.Delete(firstID + i)
			}
		}
		return q.Jobs.Len(), nil
	})
)

func routes(n *node.Node, mux *http.ServeMux) {
	mux.HandleFunc("POST /jobs", func(w http.ResponseWriter, r *http.Request) {
		id, err := enqueue.Do(r.Context(), n, r.FormValue("payload"), service.Key(r, ""))
		service.Reply(w, id, err)
	})
	for route, command := range map[string]*typed.CommandOf[int, int]{"POST /fill": fill, "POST /purge": purge} {
		mux.HandleFunc(route, func(w http.ResponseWriter, r *http.Request) {
			jobs, _ := strconv.Atoi(r.FormValue("jobs"))
			left, err := command.Do(r.Context(), n, jobs, service.Key(r, ""))
			service.Reply(w, left, err)
		})
	}
}

func main() {
	config := service.Flags(flag.CommandLine, service.Config{Name: "queue"})
	flag.Parse()
	if err := service.Run(context.Background(), config, app, routes); err != nil {
		log.Fatal(err)
	}
}
