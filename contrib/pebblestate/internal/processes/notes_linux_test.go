package processes

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"net/http"
	"os"
	"strconv"
	"strings"
	"sync"

	"github.com/jraft-go/jraft/cluster"
	"github.com/jraft-go/jraft/contrib/pebblestate"
	"github.com/jraft-go/jraft/internal/test/launch"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/service"
	"github.com/jraft-go/jraft/typed"
)

// This file is a second program under test. Unlike the shop, it leaves all settings at their defaults.

// notesVariable makes the test binary run this program.
const notesVariable = "JRAFT_TEST_NOTES"

// paddingBytes is how much POST /padding adds to the log.
const paddingBytes = 2 << 20

type notebook struct {
	Notes typed.Map[int, note]
}

type note struct {
	Number      int
	Title, Text string
}

func noteOf(number int) note {
	return note{number, fmt.Sprintf("%x", uint64(number)*0x9e3779b97f4a7c15), strings.Repeat("text ", 100)}
}

var (
	notesApp = typed.New[notebook]()
	_        = typed.Index[string](notesApp, "title", func(b *notebook) *typed.Map[int, note] { return &b.Notes }, "Title")

	writeNote = typed.Command(notesApp, "write", func(b *notebook, _ raft.Entry, n note) (bool, error) {
		b.Notes.Set(n.Number, n)
		return true, nil
	})
	purgeNotes = typed.Command(notesApp, "purge", func(b *notebook, e raft.Entry, _ struct{}) (raft.Index, error) {
		b.Notes = typed.Map[int, note]{}
		return e.Index, nil
	})
	padLog = typed.Command(notesApp, "pad", func(*notebook, raft.Entry, []byte) (bool, error) { return true, nil })
	// countNotes counts the intact notes from number 0 on, and fails if there are others.
	countNotes = typed.Query(notesApp, "count", func(b *notebook, _ struct{}) (count int, _ error) {
		for _, n := range b.Notes.All() {
			if n != noteOf(count) {
				return 0, fmt.Errorf("note %d is wrong or missing", count)
			}
			count++
		}
		return count, nil
	})
)

func runNotes() error {
	set := flag.NewFlagSet("notes", flag.ExitOnError)
	config := service.Flags(set, service.Config{Name: "notes", Authorize: launch.AllowAll})
	isCluster := set.Bool("many", false, "run a cluster, whose logs are short")
	_ = set.Parse(os.Args[1:]) // exits after an error
	config.Node.State = pebblestate.New()
	if *isCluster {
		config.Node.Snapshot.TrailingEntries = -1
		return service.RunCluster(context.Background(), config, notesApp, func(c *cluster.Cluster, mux *http.ServeMux) {
			addNotesRoutes(mux, func(r *http.Request) typed.Target { return c.Group(r.URL.Query().Get("group")) })
		})
	}
	return service.Run(context.Background(), config, notesApp, func(n *node.Node, mux *http.ServeMux) {
		addNotesRoutes(mux, func(*http.Request) typed.Target { return n })
	})
}

func addNotesRoutes(mux *http.ServeMux, target func(*http.Request) typed.Target) {
	mux.HandleFunc("POST /notes/{from}/{before}", func(w http.ResponseWriter, r *http.Request) {
		from, _ := strconv.Atoi(r.PathValue("from"))
		before, _ := strconv.Atoi(r.PathValue("before"))
		var writers sync.WaitGroup
		errs := make([]error, before-from)
		for i := range errs {
			writers.Go(func() { _, errs[i] = writeNote.Do(r.Context(), target(r), noteOf(from+i)) })
		}
		writers.Wait()
		service.Reply(w, true, errors.Join(errs...))
	})
	padding := make([]byte, paddingBytes)
	mux.HandleFunc("POST /padding", func(w http.ResponseWriter, r *http.Request) {
		ok, err := padLog.Do(r.Context(), target(r), padding)
		service.Reply(w, ok, err)
	})
	mux.HandleFunc("DELETE /notes", func(w http.ResponseWriter, r *http.Request) {
		index, err := purgeNotes.Do(r.Context(), target(r), struct{}{}, typed.Key("purge"))
		service.Reply(w, index, err)
	})
	mux.HandleFunc("GET /totals", func(w http.ResponseWriter, r *http.Request) {
		count, err := countNotes.Do(r.Context(), target(r), struct{}{})
		service.Reply(w, count, err)
	})
}
