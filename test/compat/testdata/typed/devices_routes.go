package main

import (
	"flag"
	"net/http"
	"strconv"

	"github.com/jraft-go/jraft/contrib/pebblestate"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/service"
	"github.com/jraft-go/jraft/typed"
)

var _ = addDevices()

// addDevices gives process.go a state on disk, and the routes for devices.go.
func addDevices() bool {
	firstIndex := flag.Uint64("first-index", 1, "the index at which a new group begins")
	configure = func(o *node.Options) { o.State, o.FirstIndex = pebblestate.New(), raft.Index(*firstIndex) }
	for path, device := range map[string]func(int) Device{"devices": newDevice, "duplicates": duplicateOf} {
		http.HandleFunc("POST /"+path+"/{number}", func(w http.ResponseWriter, r *http.Request) {
			number, err := strconv.Atoi(r.PathValue("number"))
			if err == nil {
				_, err = register.Do(r.Context(), self, device(number))
			}
			service.Reply(w, number, err)
		})
	}
	http.HandleFunc("GET /listings/{name}", func(w http.ResponseWriter, r *http.Request) {
		page, err := list.Do(r.Context(), self, Listing{r.PathValue("name"), typed.Cursor(r.FormValue("cursor"))})
		service.Reply(w, page, err)
	})
	return true
}
