package main

import (
	"net/http"
	"strconv"
	"time"

	"github.com/jraft-go/jraft/typed"
)

var _ = addAtomicRoutes()

// addAtomicRoutes offers the commands of atomic.go through process.go.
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
	return true
}
