//go:build unix

package chaos

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jraft-go/jraft/internal/operate/adminjson"
	"github.com/jraft-go/jraft/internal/test/launch"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/service"
	"github.com/jraft-go/jraft/typed"
)

var isSluggish = flag.Bool("sluggish", false, "run the service whose calls are slow; its flags follow after --")

// sluggishness is how long the slow things of that service take.
const sluggishness = 600 * time.Millisecond

// sluggishLog is a log on a disk that can be made slow.
type sluggishLog struct {
	*logmanager.Segments
	slow atomic.Bool
}

func (s *sluggishLog) Write(batch []logmanager.Write) error {
	if s.slow.Load() {
		time.Sleep(sluggishness)
	}
	return s.Segments.Write(batch)
}

func serveSluggish() {
	type none = struct{}
	app := typed.New[struct{ Count int }]()
	calls := map[string]func(context.Context, *node.Node) (int, error){}
	for name, takes := range map[string]time.Duration{"put": 0, "import": sluggishness} {
		command := typed.Command(app, name, func(s *struct{ Count int }, _ raft.Entry, _ none) (int, error) {
			time.Sleep(takes)
			s.Count++
			return s.Count, nil
		})
		calls[name] = func(ctx context.Context, n *node.Node) (int, error) { return command.Do(ctx, n, none{}) }
	}
	for name, takes := range map[string]time.Duration{"get": 0, "scan": sluggishness} {
		query := typed.Query(app, name, func(s *struct{ Count int }, _ none) (int, error) {
			time.Sleep(takes)
			return s.Count, nil
		})
		calls[name] = func(ctx context.Context, n *node.Node) (int, error) { return query.Do(ctx, n, none{}) }
	}
	set := flag.NewFlagSet("", flag.ExitOnError)
	config := service.Flags(set, service.Config{Name: "sluggish", Authorize: launch.AllowAll})
	dir := set.String("log", "", "the directory of the log")
	_ = set.Parse(flag.Args()) // it exits
	segments, err := logmanager.OpenDir(*dir, logmanager.SegmentOptions{Cluster: "sluggish", Peer: config.Node.ID})
	if err != nil {
		log.Fatal(err)
	}
	disk := &sluggishLog{Segments: segments}
	config.Node.Store = disk
	calls["slow-disk"] = func(context.Context, *node.Node) (int, error) { disk.slow.Store(true); return 0, nil }
	calls["fast-disk"] = func(context.Context, *node.Node) (int, error) { disk.slow.Store(false); return 0, nil }
	err = service.Run(context.Background(), config, app, func(n *node.Node, mux *http.ServeMux) {
		mux.HandleFunc("POST /{call}", func(w http.ResponseWriter, r *http.Request) {
			result, err := calls[r.PathValue("call")](r.Context(), n)
			service.Reply(w, result, err)
		})
	})
	if err != nil {
		log.Fatal(err)
	}
}

// TestSlowCallsNameTheirCause makes three processes slow in four ways. A busy machine may add other causes, so each
// is repeated until its line appears.
func TestSlowCallsNameTheirCause(t *testing.T) {
	slow.Test(t)
	launch.NeedSignals(t)
	all := &sites{t: t}
	var members []*site
	var seeds []string
	for i := range 3 {
		m := all.newSite(fmt.Sprint("n", i+1), "--log", t.TempDir())
		members, seeds = append(members, m), append(seeds, m.addr)
	}
	for _, m := range members {
		args := append([]string{"-sluggish", "--", "--seeds", strings.Join(seeds, ",")}, m.flags...)
		m.Process = launch.Start(t, m.id, launch.Self(nil, args...))
	}
	launch.Await(t, "the bootstrap", func() error { return members[0].call("POST", "/raft/bootstrap", new(adminjson.Status)) })
	onAll := func(call string) {
		for _, m := range members {
			all.await(m, "POST", "/"+call)
		}
	}
	onAll("put")

	// Errors don't matter here, because failed calls are logged too.
	send := func(m *site, call string) { _ = m.call("POST", "/"+call, new(int)) }
	// during repeats a quick call for as long as a slow one takes.
	during := func(m *site, slowCall, quickCall string) {
		var done atomic.Bool
		var caller sync.WaitGroup
		caller.Go(func() {
			for !done.Load() {
				send(m, quickCall)
			}
		})
		send(m, slowCall)
		done.Store(true)
		caller.Wait()
	}
	// expect provokes slow calls until the member that provoke returns has logged the line.
	expect := func(line string, provoke func(leader, follower *site) *site) {
		launch.Await(t, line, func() error {
			i := slices.IndexFunc(members, func(m *site) bool { return m.status().Role == "leader" })
			if i < 0 {
				return errors.New("nobody leads")
			}
			match := regexp.MustCompile(`.*` + line + `.*`).FindString(provoke(members[i], members[(i+1)%3]).Log())
			if match == "" {
				return errors.New("the log has no such line")
			}
			t.Log(match)
			return nil
		})
	}

	expect(`slow command .*name=import index=\d+ .*cause="its own method is slow"`, func(_, follower *site) *site {
		send(follower, "import")
		return follower
	})
	expect(`slow query .*name=get .*held_by="(command|trial of) import"`, func(leader, _ *site) *site {
		during(leader, "import", "get")
		return leader
	})
	expect(`slow command .*name=put .*held_by="query scan"`, func(leader, _ *site) *site {
		during(leader, "scan", "put")
		return leader
	})
	expect(`slow command .*name=put .*held_by="query scan"`, func(_, follower *site) *site {
		during(follower, "scan", "put")
		return follower
	})
	onAll("slow-disk")
	expect(`slow command .*name=put .*cause="this member's disk is slow"`, func(leader, _ *site) *site {
		send(leader, "put")
		return leader
	})
	onAll("fast-disk")
	expect(`slow command .*name=put .*cause="the leader was unknown or has changed"`, func(leader, follower *site) *site {
		leader.Freeze()
		defer leader.Thaw()
		send(follower, "put")
		return follower
	})
}
