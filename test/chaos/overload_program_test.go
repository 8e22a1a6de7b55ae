//go:build unix

package chaos

import (
	"context"
	"flag"
	"log"
	"net/http"
	"time"

	jcluster "github.com/jraft-go/jraft/cluster"
	"github.com/jraft-go/jraft/internal/test/launch"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/service"
	"github.com/jraft-go/jraft/typed"
)

var sleeperKind = flag.String("sleeper", "", "run the service whose commands sleep: atomic, plain or cluster; its flags follow after --")

// serveSleeper runs a program with two commands, which both sleep for as long as the request says.
func serveSleeper() {
	type state struct{ Count int }
	app := typed.New[state]()
	if *sleeperKind == "plain" {
		app = typed.New[state](typed.NoRollback())
	}
	commands := map[string]*typed.CommandOf[time.Duration, int]{}
	for _, name := range []string{"put", "scan"} {
		commands[name] = typed.Command(app, name, func(s *state, _ raft.Entry, takes time.Duration) (int, error) {
			time.Sleep(takes)
			s.Count++
			return s.Count, nil
		})
	}
	routes := func(to typed.Target, mux *http.ServeMux) {
		mux.HandleFunc("POST /do/{command}/{takes}", func(w http.ResponseWriter, r *http.Request) {
			takes, _ := time.ParseDuration(r.PathValue("takes"))
			count, err := commands[r.PathValue("command")].Do(r.Context(), to, takes, service.Key(r, ""))
			service.Reply(w, count, err)
		})
	}
	set := flag.NewFlagSet("", flag.ExitOnError)
	config := service.Flags(set, service.Config{Name: "sleeper", Authorize: launch.AllowAll})
	_ = set.Parse(flag.Args()) // it exits
	var err error
	if *sleeperKind == "cluster" {
		err = service.RunCluster(context.Background(), config, app, func(c *jcluster.Cluster, mux *http.ServeMux) {
			mux.HandleFunc("POST /create", func(w http.ResponseWriter, r *http.Request) {
				service.Reply(w, 0, c.Create(r.Context(), "g"))
			})
			routes(c.Group("g"), mux)
		})
	} else {
		err = service.Run(context.Background(), config, app, func(n *node.Node, mux *http.ServeMux) { routes(n, mux) })
	}
	if err != nil {
		log.Fatal(err)
	}
}
