package processes

import (
	"context"
	"flag"
	"net/http"
	"os"
	"time"

	"github.com/jraft-go/jraft/contrib/pebblestate"
	"github.com/jraft-go/jraft/examples/desk"
	"github.com/jraft-go/jraft/internal/test/launch"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/service"
	"github.com/jraft-go/jraft/typed"
)

// This file is a third program under test. It serves the recipes of package desk, with all settings at their defaults.

// deskVariable makes the test binary run this program.
const deskVariable = "JRAFT_TEST_DESK"

type ticketTotals struct{ Tickets, Filled int }

// countTickets reads the tickets themselves, and so does not depend on the indexes that the recipes use.
var countTickets = typed.Query(desk.App, "totals", func(d *desk.Desk, _ struct{}) (ticketTotals, error) {
	filled := d.Tickets.Count(typed.Range[int]{}, func(_ int, t desk.Ticket) bool { return t.LowerMail != "" })
	return ticketTotals{d.Tickets.Len(), filled}, nil
})

func runDesk() error {
	set := flag.NewFlagSet("desk", flag.ExitOnError)
	config := service.Flags(set, service.Config{Name: "desk", Authorize: launch.AllowAll})
	_ = set.Parse(os.Args[1:]) // exits after an error
	config.Node.State = pebblestate.New()
	return service.Run(context.Background(), config, desk.App, deskRoutes)
}

func deskRoutes(n *node.Node, mux *http.ServeMux) {
	route(mux, "POST /tickets", func(r *http.Request) (int, error) {
		return desk.Open.Do(r.Context(), n, desk.Ticket{Title: "It is broken"})
	})
	route(mux, "POST /import/{source}", func(r *http.Request) (bool, error) {
		return true, desk.Import(r.Context(), n, r.PathValue("source"), r.Body, func(int) {})
	})
	route(mux, "/backfill", func(r *http.Request) (bool, error) {
		_, err := desk.SetBackfill.Do(r.Context(), n, r.Method != "DELETE")
		return true, err
	})
	route(mux, "POST /purge", func(r *http.Request) (bool, error) {
		_, err := desk.SetPurge.Do(r.Context(), n, time.Now())
		return true, err
	})
	route(mux, "GET /backfill", func(r *http.Request) (int, error) { return desk.LeftToBackfill.Do(r.Context(), n, struct{}{}) })
	route(mux, "GET /purge", func(r *http.Request) (int, error) { return desk.LeftToPurge.Do(r.Context(), n, struct{}{}) })
	route(mux, "GET /totals", func(r *http.Request) (ticketTotals, error) {
		return countTickets.Do(service.StreamContext(r), n, struct{}{})
	})
}

func route[R any](mux *http.ServeMux, pattern string, serve func(*http.Request) (R, error)) {
	mux.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) {
		result, err := serve(r)
		service.Reply(w, result, err)
	})
}
