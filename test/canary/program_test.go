package canary

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"log"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/jraft-go/jraft/cluster"
	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/internal/test/launch"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/service"
	"github.com/jraft-go/jraft/snapshot"
	"github.com/jraft-go/jraft/typed"
)

// editVariable tells the test binary to be the shop: the name of an edit, or "none".
const editVariable = "JRAFT_TEST_EDIT"

func TestMain(m *testing.M) {
	name, prices := os.Getenv(editVariable), os.Getenv(pricesVariable)
	if name == "" && prices == "" {
		m.Run()
		return
	}
	config := service.Flags(flag.CommandLine, service.Config{Name: "shop", Authorize: launch.AllowAll})
	tenants := flag.Bool("tenants", false, "run a cluster")
	flag.Parse()
	if prices != "" {
		if err := runPrices(prices, config); err != nil {
			log.Fatal(err)
		}
		return
	}
	// A member that misses a snapshot's entries needs that snapshot.
	config.Node.Snapshot = snapshot.Policy{Keep: 1, TrailingEntries: -1}
	release := firstRelease
	if i := slices.IndexFunc(edits, func(e edit) bool { return e.name == name }); i >= 0 {
		release = edits[i].release
	}
	if err := release().run(config, *tenants); err != nil {
		log.Fatal(err)
	}
}

// release is a [program] with any state.
type release interface {
	NewMachine() fsm.StateMachine
	run(c *service.Config, tenants bool) error
}

// program is an application whose methods are registered late, so that an edit can replace them.
type program[S any] struct {
	app     *typed.App[S]
	methods map[string]func() method
}

// method calls a command or a query, with an argument in JSON.
type method func(r *http.Request, to typed.Target) (any, error)

type none = struct{}

func newProgram[S any](opts ...typed.Option) *program[S] {
	return &program[S]{typed.New[S](opts...), map[string]func() method{}}
}

func command[S, A, R any](
	p *program[S], name string, f func(*S, A) (R, error), opts ...typed.Option,
) {
	p.methods[name] = func() method {
		c := typed.Command(p.app, name,
			func(s *S, _ raft.Entry, arg A) (R, error) { return f(s, arg) }, opts...)
		return withArgument(func(r *http.Request, to typed.Target, arg A) (R, error) {
			return c.Do(r.Context(), to, arg, service.Key(r, ""))
		})
	}
}

func query[S, A, R any](p *program[S], name string, f func(*S, A) (R, error)) {
	p.methods[name] = func() method {
		q := typed.Query(p.app, name, f)
		return withArgument(func(r *http.Request, to typed.Target, arg A) (R, error) {
			return q.Do(r.Context(), to, arg)
		})
	}
}

func withArgument[A, R any](do func(*http.Request, typed.Target, A) (R, error)) method {
	return func(r *http.Request, to typed.Target) (any, error) {
		var arg A
		if err := json.NewDecoder(r.Body).Decode(&arg); err != nil {
			return nil, err
		}
		return do(r, to, arg)
	}
}

func (p *program[S]) register() map[string]method {
	methods := map[string]method{}
	for name, register := range p.methods {
		methods[name] = register()
	}
	return methods
}

func (p *program[S]) NewMachine() fsm.StateMachine {
	p.register()
	return p.app.NewMachine()
}

func (p *program[S]) run(c *service.Config, tenants bool) error {
	ctx, methods := context.Background(), p.register()
	if !tenants {
		return service.Run(ctx, c, p.app, func(n *node.Node, mux *http.ServeMux) {
			routes(mux, methods, func(string) (typed.Target, *node.Node) { return n, n })
		})
	}
	return service.RunCluster(ctx, c, p.app, func(c *cluster.Cluster, mux *http.ServeMux) {
		routes(mux, methods, func(name string) (typed.Target, *node.Node) {
			for n := range c.Host().Groups() {
				if strings.HasPrefix(string(n.Status().Group), name+".") {
					return c.Group(name), n
				}
			}
			return c.Group(name), nil
		})
	})
}

// memberStatus is what the test needs of a node.Status.
type memberStatus struct {
	Leader raft.PeerID
	Noted  []int // for each schema, how many members have it
	// Votes is the number of voters whose votes count.
	Votes int
}

// routes serves the methods, and lets the test operate this process's member of each group.
func routes(
	mux *http.ServeMux, methods map[string]method, find func(string) (typed.Target, *node.Node),
) {
	for name, call := range methods {
		mux.HandleFunc("POST /groups/{group}/"+name, func(w http.ResponseWriter, r *http.Request) {
			to, _ := find(r.PathValue("group"))
			result, err := call(r, to)
			service.Reply(w, result, err)
		})
	}
	for name, do := range map[string]func(*http.Request, *node.Node) (any, error){
		"snapshot": func(r *http.Request, n *node.Node) (any, error) {
			meta, err := n.Snapshot(r.Context())
			return meta.Last, err
		},
		"applied": func(r *http.Request, n *node.Node) (any, error) { return n.Read(r.Context()) },
		"verify":  func(r *http.Request, n *node.Node) (any, error) { return n.Verify(r.Context()) },
		"transfer": func(r *http.Request, n *node.Node) (any, error) {
			to, _ := io.ReadAll(r.Body)
			return n.TransferLeadership(r.Context(), raft.PeerID(to))
		},
		"status": func(_ *http.Request, n *node.Node) (any, error) {
			s := n.Status()
			status := memberStatus{Leader: s.Leader.ID, Votes: len(s.Configuration.Voters) - len(s.NoVote)}
			for _, schema := range s.Configuration.Schemas {
				status.Noted = append(status.Noted, len(schema.Members))
			}
			return status, nil
		},
	} {
		mux.HandleFunc("POST /groups/{group}/"+name, func(w http.ResponseWriter, r *http.Request) {
			if _, n := find(r.PathValue("group")); n == nil {
				service.Reply(w, none{}, fmt.Errorf("%s has no replica here", r.PathValue("group")))
			} else {
				result, err := do(r, n)
				service.Reply(w, result, err)
			}
		})
	}
}
