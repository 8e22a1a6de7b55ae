//go:build unix

package chaos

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

// This file is an atomic program of package service, with an ordinary bug that its second release fixes.

// bookingRelease is 1 or 2 in a process that runs the program.
var bookingRelease = flag.Int("booking", 0, "run that release of the booking service; its flags follow after --")

type venue struct {
	Shows   typed.Map[string, *show]
	Sales   typed.Log[string]
	Tickets int
}

type (
	show    struct{ Sold int }
	newShow struct {
		Name string
		Show *show
	}
)

var errNoShow = service.Error(http.StatusNotFound, "there is no such show")

func (v *venue) announce(_ raft.Entry, s newShow) (int, error) {
	v.Shows.Set(s.Name, s.Show)
	return 0, nil
}

func (v *venue) sell(e raft.Entry, name string) (int, error) {
	v.Tickets++
	v.Sales.Append(e, name, name)
	return v.Tickets, v.Shows.Update(name, func(s **show) error {
		if *s == nil && *bookingRelease == 2 {
			return errNoShow
		}
		(*s).Sold++
		return nil
	})
}

func serveBooking() {
	app := typed.New[venue](typed.Atomic(), typed.Errors(errNoShow))
	announce, sell := typed.Command(app, "announce", (*venue).announce), typed.Command(app, "sell", (*venue).sell)
	tickets := typed.Query(app, "tickets", func(v *venue, _ struct{}) (int, error) { return v.Tickets, nil })
	routes := func(n *node.Node, mux *http.ServeMux) {
		mux.HandleFunc("PUT /shows/{name}", func(w http.ResponseWriter, r *http.Request) {
			s := newShow{Name: r.PathValue("name")}
			if r.FormValue("null") == "" {
				s.Show = &show{}
			}
			result, err := announce.Do(r.Context(), n, s, service.Key(r, ""))
			service.Reply(w, result, err)
		})
		mux.HandleFunc("POST /shows/{name}", func(w http.ResponseWriter, r *http.Request) {
			result, err := sell.Do(r.Context(), n, r.PathValue("name"), service.Key(r, ""))
			service.Reply(w, result, err)
		})
		mux.HandleFunc("GET /tickets", func(w http.ResponseWriter, r *http.Request) {
			result, err := tickets.Do(r.Context(), n, struct{}{})
			service.Reply(w, result, err)
		})
	}
	set := flag.NewFlagSet("", flag.ExitOnError)
	config := service.Flags(set, service.Config{Name: "booking"})
	_ = set.Parse(flag.Args()) // it exits
	if err := service.Run(context.Background(), config, app, routes); err != nil {
		log.Fatal(err)
	}
}
