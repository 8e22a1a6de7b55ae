package autopilot_test

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"time"

	"github.com/jraft-go/jraft/autopilot"
	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// empty stands for your state machine.
type empty struct{}

func (empty) Apply(raft.Entry) any             { return "applied" }
func (empty) Snapshot() (fsm.Saver, error)     { return fsm.Bytes(nil), nil }
func (empty) Restore(fsm.SnapshotReader) error { return nil }

// Three machines with the same settings become one group. They share a process here; in production
// each calls Launch once, with a transport that has mutual TLS.
func ExampleLaunch() {
	ctx := context.Background()
	dir, err := os.MkdirTemp("", "example")
	if err != nil {
		panic(err)
	}
	defer os.RemoveAll(dir)

	network := transport.NewNetwork(1)
	var pilots []*autopilot.Pilot
	for _, id := range []string{"n1", "n2", "n3"} {
		t := network.Transport(id + ":7000")
		defer t.Close()
		pilot, err := autopilot.Launch(ctx, node.Options{
			ID: raft.PeerID(id), Dir: filepath.Join(dir, id), StateMachine: empty{}, Transport: t,
			ElectionTimeout: 200 * time.Millisecond, Logger: slog.New(slog.DiscardHandler),
		}, autopilot.Options{
			Seeds:  []string{"n1:7000", "n2:7000", "n3:7000"},
			Expect: 3, Admit: autopilot.AdmitAll, DeadAfter: 10 * time.Minute,
		})
		if err != nil {
			panic(err)
		}
		defer pilot.Stop(ctx)
		pilots = append(pilots, pilot)
	}

	n, err := pilots[0].Wait()
	if err != nil {
		panic(err)
	}
	if _, err := n.Read(ctx); err != nil {
		panic(err)
	}
	fmt.Println(len(n.Status().Configuration.Voters), "voters")
	// Output: 3 voters
}
