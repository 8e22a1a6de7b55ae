// Hello is the README's program: a replicated counter with an HTTP API.
//
//	go run ./examples/hello
//	curl -X POST localhost:8080/visits/home
package main

// readme:begin
import (
	"context"
	"flag"
	"log"
	"net/http"

	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/service"
	"github.com/jraft-go/jraft/typed"
)

// Visits is the replicated state. Its methods are the commands and queries.
type Visits struct{ ByPage typed.Map[string, int] }

func (v *Visits) Add(_ raft.Entry, page string) (total int, err error) {
	err = v.ByPage.Update(page, func(n *int) error {
		*n++
		total = *n
		return nil
	})
	return total, err
}

func (v *Visits) Count(page string) (int, error) {
	total, _ := v.ByPage.Get(page)
	return total, nil
}

var (
	app   = typed.New[Visits]()
	add   = typed.Command(app, "add", (*Visits).Add)
	count = typed.Query(app, "count", (*Visits).Count)
)

func routes(n *node.Node, mux *http.ServeMux) {
	mux.HandleFunc("POST /visits/{page}", func(w http.ResponseWriter, r *http.Request) {
		total, err := add.Do(r.Context(), n, r.PathValue("page"))
		service.Reply(w, total, err)
	})
	mux.HandleFunc("GET /visits/{page}", func(w http.ResponseWriter, r *http.Request) {
		total, err := count.Do(r.Context(), n, r.PathValue("page")) // linearizable
		service.Reply(w, total, err)
	})
}

func main() {
	config := service.Flags(flag.CommandLine, service.Config{Name: "visits"})
	flag.Parse()
	if err := service.Run(context.Background(), config, app, routes); err != nil {
		log.Fatal(err)
	}
}
