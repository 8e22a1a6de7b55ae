// This program continues a member and a Host with an archive, in the directory that its argument names. It writes until a
// segment has left each log, and then prints how often it has run according to their states.
package main

import (
	"context"
	"fmt"
	"log"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
	"github.com/jraft-go/jraft/typed"
)

const archiveAge = 1000 * time.Hour

type state struct{ Runs int }

var (
	ctx   = context.Background()
	app   = typed.New[state]()
	fill  = typed.Command(app, "fill", func(s *state, _ raft.Entry, _ []byte) (int, error) { return s.Runs, nil })
	count = typed.Command(app, "count", func(s *state, _ raft.Entry, n int) (int, error) {
		s.Runs += n
		return s.Runs, nil
	})
)

func must[T any](v T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return v
}

func run(n *node.Node, dir string) int {
	runs := must(count.Do(ctx, n, 1))
	oldest := must(filepath.Glob(filepath.Join(dir, "log", "*.seg")))[0]
	for range 100 {
		var writers sync.WaitGroup
		for range 3000 {
			writers.Go(func() { must(fill.Do(ctx, n, make([]byte, 200))) })
		}
		writers.Wait()
		must(n.Snapshot(ctx))
		if _, err := os.Stat(oldest); err != nil {
			return runs
		}
	}
	log.Fatal(oldest + " is never removed")
	return 0
}

func main() {
	member, host := filepath.Join(os.Args[1], "member"), filepath.Join(os.Args[1], "host")
	peers, quiet := []raft.Peer{{ID: "a", Addr: "a:1"}}, slog.New(slog.DiscardHandler)
	n := must(node.Start(node.Options{
		ID: "a", Dir: member, Peers: peers, StateMachine: app.NewMachine(), Logger: quiet,
		Transport: transport.NewNetwork(1).Transport("a:1"), ArchiveAge: archiveAge,
	}))
	h := must(node.NewHost(node.HostOptions{ID: "a", Dir: host, Logger: quiet, Transport: transport.NewNetwork(1).Transport("a:1")}))
	g := must(h.Start(node.Options{
		Group: "g", Peers: peers, StateMachine: app.NewMachine(), Bootstrap: node.BootstrapIfEmpty, ArchiveAge: archiveAge,
	}))
	fmt.Print(run(n, member), run(g, host))
}
