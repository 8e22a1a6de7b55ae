package main

import (
	"crypto/rand"
	"net/http"
	"strconv"
	"time"

	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/typed"
)

// NewToken is the argument of the command issue.
type NewToken struct {
	Counter string
	Secret  string `codec:",random"`
}

// issue increments a counter. Its route draws a new secret for each attempt.
var issue = typed.Command(app, "issue", func(s *Store, e raft.Entry, t NewToken) (Reading, error) {
	return s.Increment(e, Increment{Counter: t.Counter})
}, typed.Since(2))

var _ = addAtomicRoutes()

// addAtomicRoutes offers issue and the commands of atomic.go through process.go.
func addAtomicRoutes() bool {
	http.HandleFunc("POST /slips/{kind}", func(w http.ResponseWriter, r *http.Request) {
		got, err := slip.Do(r.Context(), self, r.PathValue("kind"))
		reply(w, got, err)
	})
	http.HandleFunc("POST /claims/{name}", func(w http.ResponseWriter, r *http.Request) {
		expires, err := strconv.ParseInt(r.FormValue("expires"), 10, 64)
		if err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		key := typed.ExpiringKey(r.FormValue("key"), time.Unix(expires, 0))
		got, err := claim.Do(r.Context(), self, r.PathValue("name"), key)
		reply(w, got, err)
	})
	http.HandleFunc("POST /tokens/{name}", func(w http.ResponseWriter, r *http.Request) {
		got, err := issue.Do(r.Context(), self, NewToken{r.PathValue("name"), rand.Text()}, typed.Key(r.PathValue("name")))
		reply(w, got, err)
	})
	return true
}
