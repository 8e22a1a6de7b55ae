// Registry is a replicated registry of devices with an HTTP API. It has two unique indexes, tags, and paged listings,
// and no command takes longer as it grows. Copy it to start a service of your own.
//
//	go run ./examples/registry
//	curl localhost:8080/devices -d '{"serial": "A7", "owner": "ann", "tags": ["lab"]}'
//	curl localhost:8080/owners/ann/devices
package main

import (
	"context"
	"flag"
	"log"
	"net/http"
	"os"
	"strconv"

	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/service"
	"github.com/jraft-go/jraft/typed"
)

func main() {
	config := service.Flags(flag.CommandLine, service.Config{Name: "registry"})
	flag.Parse()
	if err := service.Run(context.Background(), config, app, routes); err != nil {
		log.Print(err)
		os.Exit(service.ExitCode(err))
	}
}

func routes(n *node.Node, mux *http.ServeMux) {
	write := func(command *typed.CommandOf[Device, Device]) http.HandlerFunc {
		return func(w http.ResponseWriter, r *http.Request) {
			var d Device
			err := service.Decode(r, &d)
			if err == nil {
				d.ID = idOf(r)
				d, err = command.Do(r.Context(), n, d)
			}
			service.Reply(w, d, err)
		}
	}
	list := func(query *typed.QueryOf[Listing, typed.Page[Device]]) http.HandlerFunc {
		return func(w http.ResponseWriter, r *http.Request) {
			page, err := query.Do(r.Context(), n, Listing{r.PathValue("key"), typed.Cursor(r.FormValue("cursor"))})
			service.Reply(w, page, err)
		}
	}
	mux.HandleFunc("POST /devices", write(register))
	mux.HandleFunc("PUT /devices/{id}", write(change))
	mux.HandleFunc("DELETE /devices/{id}", func(w http.ResponseWriter, r *http.Request) {
		d, err := remove.Do(r.Context(), n, idOf(r))
		service.Reply(w, d, err)
	})
	mux.HandleFunc("GET /serials/{serial}", func(w http.ResponseWriter, r *http.Request) {
		d, err := find.Do(r.Context(), n, r.PathValue("serial"))
		service.Reply(w, d, err)
	})
	mux.HandleFunc("GET /owners/{key}/devices", list(owned))
	mux.HandleFunc("GET /tags/{key}/devices", list(tagged))
}

// idOf returns the ID in a request's path. A missing or malformed ID matches no device.
func idOf(r *http.Request) uint64 {
	id, _ := strconv.ParseUint(r.PathValue("id"), 10, 64)
	return id
}
