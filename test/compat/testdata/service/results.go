package main

import (
	"encoding/gob"
	"errors"
	"flag"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/jraft-go/jraft/admin"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/service"
)

type (
	registered struct {
		Tags []string
		At   time.Time
	}
	unregistered struct{ Tags []string }
	limitError   struct{ Limit int }
)

func (e *limitError) Error() string { return fmt.Sprint("more than ", e.Limit) }

var errEmpty = service.Error(http.StatusNotFound, "empty")

// results has the result of each command whose name begins with that key and a hyphen.
var results = map[string]any{
	"registered":   registered{[]string{"a"}, time.Unix(0, 0).UTC()},
	"unregistered": unregistered{[]string{"a"}},
	"sentinel":     errEmpty,
	"wrapped":      fmt.Errorf("queue: %w", errEmpty),
	"custom":       &limitError{7},
}

type withResults struct{ *counters }

func (m withResults) Apply(e raft.Entry) any {
	count := m.counters.Apply(e)
	kind, _, _ := strings.Cut(string(e.Data), "-")
	if result, ok := results[kind]; ok {
		return result
	}
	return count
}

// describe says what a caller can learn from the answer to a command.
func describe(value any) string {
	err, ok := value.(error)
	if !ok {
		return fmt.Sprintf("%T%v", value, value)
	}
	return fmt.Sprintf("refused is=%t as=%t: %v", errors.Is(err, errEmpty), errors.As(err, new(*limitError)), err)
}

func main() {
	gob.Register(registered{})
	flag.Parse()
	o, state := memberOptions(), newCounters()
	defer o.Transport.Close()
	o.StateMachine, o.Peers = withResults{state}, must(raft.ParsePeers(*peers))
	// A leader must outlast the pauses of a busy machine for several seconds.
	o.ElectionTimeout, o.SuspicionTimeout = 2*time.Second, 2*time.Second
	n := must(node.Start(o))

	mux := http.NewServeMux()
	mux.Handle("/", handler(n, state))
	mux.HandleFunc("POST /keys/{key}", func(w http.ResponseWriter, r *http.Request) {
		key := r.PathValue("key")
		switch result, err := n.Apply(r.Context(), []byte(key), node.OnceByKey(key, time.Time{})); {
		case err == nil:
			fmt.Fprint(w, describe(result.Value))
		case strings.Contains(err.Error(), "its result is no longer available"):
			fmt.Fprint(w, "lost")
		default:
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
		}
	})
	serve(admin.Handler(n, everybody), mux, n.Stop)
}
