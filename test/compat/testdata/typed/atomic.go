package main

import (
	"errors"
	"net/http"

	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/typed"
)

func options() []typed.Option { return []typed.Option{typed.Atomic()} }

// slip is a new command that increments a counter, and then fails or panics.
var slip = typed.Command(app, "slip", func(s *Store, e raft.Entry, panics bool) (Reading, error) {
	_, _ = s.Increment(e, Increment{Counter: "slips"})
	if panics {
		var missing *Reading
		return *missing, nil
	}
	return Reading{}, errors.New("it has slipped")
}, typed.Since(2))

var _ = addSlipRoute()

func addSlipRoute() bool {
	http.HandleFunc("POST /slips", func(w http.ResponseWriter, r *http.Request) {
		got, err := slip.Do(r.Context(), self, r.FormValue("panic") != "")
		reply(w, got, err)
	})
	return true
}
