package main

import (
	"flag"
	"net/http"
	"strconv"
	"sync"

	"github.com/jraft-go/jraft/contrib/pebblestate"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/service"
	"github.com/jraft-go/jraft/typed"
)

var _ = addDevices()

// fill only takes room in the log.
var fill = typed.Command(app, "fill", func(*Store, raft.Entry, []byte) (bool, error) { return true, nil }, typed.Since(2))

// addDevices gives process.go a state on disk, and the routes for devices.go.
func addDevices() bool {
	firstIndex := flag.Uint64("first-index", 1, "the index at which a new group begins")
	defaultSnapshots := flag.Bool("default-snapshots", false, "use the default policy, with which the log has an archive")
	configure = func(o *node.Options) {
		o.State, o.FirstIndex = pebblestate.New(), raft.Index(*firstIndex)
		if *defaultSnapshots {
			o.Snapshot = node.SnapshotPolicy{}
		}
	}
	http.HandleFunc("POST /fill", func(_ http.ResponseWriter, r *http.Request) {
		var writers sync.WaitGroup
		for range 2000 {
			// The test repeats the request until the log is long enough.
			writers.Go(func() { _, _ = fill.Do(r.Context(), self, make([]byte, 500)) })
		}
		writers.Wait()
	})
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
