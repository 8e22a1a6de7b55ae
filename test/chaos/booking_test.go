//go:build unix

package chaos

import (
	"context"
	"flag"
	"log"
	"net/http"
	"strconv"
	"time"

	"github.com/jraft-go/jraft/internal/test/launch"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/service"
	"github.com/jraft-go/jraft/typed"
)

// This file is an atomic program of package service, with ordinary bugs. Its second release fixes the one in sell.

// bookingRelease is 1 or 2 in a process that runs the program.
var bookingRelease = flag.Int("booking", 0, "run that release of the booking service; its flags follow after --")

type venue struct {
	Shows   typed.Map[string, *show]
	Sales   typed.Log[string]
	Tickets int
	// Jobs is a queue, whose keys count from 1 to LastJob.
	Jobs    typed.Map[int, *job]
	LastJob int
	// Timers holds jobs that are due at once, by the index of the entry that has scheduled them.
	Timers typed.Map[raft.Index, *job]
}

type (
	show    struct{ Sold int }
	job     struct{ Number int }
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

// cancel panics if the show is already cancelled.
func (v *venue) cancel(_ raft.Entry, name string) (int, error) {
	s, _ := v.Shows.Get(name)
	v.Shows.Delete(name)
	return s.Sold, nil
}

func (v *venue) enqueue(_ raft.Entry, j *job) (int, error) {
	v.LastJob++
	v.Jobs.Set(v.LastJob, j)
	return v.LastJob, nil
}

// claim panics if the oldest job is nil.
func (v *venue) claim(raft.Entry, struct{}) (int, error) {
	for key, j := range v.Jobs.All() {
		v.Jobs.Delete(key)
		return j.Number, nil
	}
	return -1, nil
}

func (v *venue) dropLastJob(raft.Entry, struct{}) (int, error) {
	v.Jobs.Delete(v.LastJob)
	return v.LastJob, nil
}

func (v *venue) schedule(e raft.Entry, j *job) (int, error) {
	v.Timers.Set(e.Index, j)
	return 0, nil
}

func (v *venue) nextTimer() time.Time {
	if v.Timers.Len() == 0 {
		return time.Time{}
	}
	return time.Unix(1, 0)
}

// ring panics if a timer's job is nil.
func (v *venue) ring(raft.Entry) {
	for key, j := range v.Timers.All() {
		v.Timers.Delete(key)
		v.Tickets += j.Number
	}
}

// jobOf returns the job with the request's number, or nil if the request has none.
func jobOf(r *http.Request) *job {
	if number, err := strconv.Atoi(r.FormValue("number")); err == nil {
		return &job{number}
	}
	return nil
}

// handle serves a command whose argument comes from the request.
func handle[A any](n *node.Node, c *typed.CommandOf[A, int], arg func(*http.Request) A) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		result, err := c.Do(r.Context(), n, arg(r), service.Key(r, ""))
		service.Reply(w, result, err)
	}
}

func serveBooking() {
	app := typed.New[venue](typed.Errors(errNoShow))
	announce, sell := typed.Command(app, "announce", (*venue).announce), typed.Command(app, "sell", (*venue).sell)
	cancel, enqueue := typed.Command(app, "cancel", (*venue).cancel), typed.Command(app, "enqueue", (*venue).enqueue)
	claim, drop := typed.Command(app, "claim", (*venue).claim), typed.Command(app, "drop", (*venue).dropLastJob)
	schedule := typed.Command(app, "schedule", (*venue).schedule)
	typed.Alarm(app, "ring", (*venue).nextTimer, (*venue).ring)
	nothing := func(*http.Request) struct{} { return struct{}{} }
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
		mux.Handle("DELETE /shows/{name}", handle(n, cancel, func(r *http.Request) string { return r.PathValue("name") }))
		mux.Handle("PUT /timers", handle(n, schedule, jobOf))
		mux.Handle("PUT /jobs", handle(n, enqueue, jobOf))
		mux.Handle("POST /jobs", handle(n, claim, nothing))
		mux.Handle("DELETE /jobs", handle(n, drop, nothing))
		mux.HandleFunc("GET /tickets", func(w http.ResponseWriter, r *http.Request) {
			result, err := tickets.Do(r.Context(), n, struct{}{})
			service.Reply(w, result, err)
		})
	}
	set := flag.NewFlagSet("", flag.ExitOnError)
	config := service.Flags(set, service.Config{Name: "booking", Authorize: launch.AllowAll})
	_ = set.Parse(flag.Args()) // it exits
	if err := service.Run(context.Background(), config, app, routes); err != nil {
		log.Fatal(err)
	}
}
