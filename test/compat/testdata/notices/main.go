// Notices creates Hosts that have stored every kind of deletion and drain record, and verifies that they obey those
// records.
//
//	notices write DIR
//	notices verify DIR
//
// h1 to h3 have the group "kept". The group "deleted" was deleted while h3 was down, which has not
// learned of that. h4 is drained, h5 is retired, and h6 was drained and is active again.
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/jraft-go/jraft/admin"
	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/placement"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

var (
	ctx     context.Context // its timeout only ends a run that is stuck
	network = transport.NewNetwork(1)
	hosts   []*node.Host
	cluster placement.Cluster
)

func main() {
	log.SetFlags(log.Lshortfile)
	var cancel context.CancelFunc
	ctx, cancel = context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	check(os.Chdir(os.Args[2]))
	for i := range 6 {
		open(raft.PeerID(fmt.Sprint("h", i+1)))
	}
	map[string]func(){"write": write, "verify": verify}[os.Args[1]]()
}

func open(id raft.PeerID) {
	h, err := node.NewHost(node.HostOptions{
		ID: id, Cluster: "golden", Dir: string(id), Transport: network.Transport(string(id) + ":1"),
		ElectionTimeout: 300 * time.Millisecond,
	})
	check(err)
	server := httptest.NewServer(admin.HostHandler(h,
		admin.WithAuthorize(func(*http.Request) error { return nil }),
		admin.WithReplicas(admin.Replicas{Start: func(o node.Options) (*node.Node, error) {
			return start(h, o)
		}})))
	hosts, cluster.Addrs = append(hosts, h), append(cluster.Addrs, server.URL)
}

func start(h *node.Host, o node.Options) (*node.Node, error) {
	o.StateMachine = stateless{}
	return h.Start(o)
}

type stateless struct{}

func (stateless) Apply(raft.Entry) any             { return nil }
func (stateless) Snapshot() (fsm.Saver, error)     { return fsm.Bytes(nil), nil }
func (stateless) Restore(fsm.SnapshotReader) error { return nil }

// write creates the stored state. It stops only h3; the other Hosts end as in a crash.
func write() {
	founders, err := raft.ParsePeers("h1=h1:1,h2=h2:1,h3=h3:1")
	check(err)
	var replicas []*node.Node
	for _, g := range []raft.GroupID{"kept", "deleted"} {
		for _, h := range hosts[:3] {
			n, err := start(h, node.Options{Group: g, Peers: founders, Bootstrap: node.BootstrapIfEmpty})
			check(err)
			replicas = append(replicas, n)
		}
	}
	for _, n := range replicas {
		until(func() error {
			_, err := n.Read(ctx)
			return errors.Join(err, expect(n.Status().Configuration.Life != 0, "no life yet"))
		})
	}
	run(func() (placement.Plan, error) { return cluster.Drain(ctx, "h6") })
	run(func() (placement.Plan, error) {
		return placement.Plan{Steps: []placement.Step{{Kind: "resume", To: "h6"}}}, nil
	})
	run(func() (placement.Plan, error) { return cluster.Drain(ctx, "h4") })
	run(func() (placement.Plan, error) { return cluster.Retire(ctx, "h5") })

	check(hosts[2].Stop(ctx))
	until(func() error { return replicas[3].DeleteGroup(ctx) })
}

func run(plan func() (placement.Plan, error)) {
	until(func() error {
		p, err := plan()
		if err != nil {
			return err
		}
		return cluster.Run(ctx, p, nil)
	})
}

func verify() {
	h3 := hosts[2]
	check(expect(slices.Contains(slices.Collect(h3.Stored()), "deleted"), "h3 has missed nothing"))
	for _, h := range hosts {
		for g := range h.Stored() {
			_, err := start(h, node.Options{Group: g})
			check(err)
		}
	}
	until(func() error {
		left := slices.Collect(h3.Stored())
		return expect(slices.Equal(left, []raft.GroupID{"kept"}), "h3 has the groups %v", left)
	})

	for to, first := range map[raft.PeerID]string{"h4": "resume", "h6": "move"} {
		until(func() error {
			p, err := cluster.Move(ctx, "kept", "h1", to)
			return errors.Join(err, expect(len(p.Steps) > 0 && p.Steps[0].Kind == first,
				"a move to %s has the steps %v", to, p.Steps))
		})
	}
	until(func() error {
		_, err := cluster.Move(ctx, "kept", "h1", "h5")
		return expect(strings.Contains(fmt.Sprint(err), "retired"), "a move to h5: %v", err)
	})
}

// until repeats a step that an election may interrupt.
func until(step func() error) {
	for err := step(); err != nil; err = step() {
		select {
		case <-time.After(10 * time.Millisecond):
		case <-ctx.Done():
			check(err)
		}
	}
}

func expect(ok bool, format string, args ...any) error {
	if ok {
		return nil
	}
	return fmt.Errorf(format, args...)
}

func check(err error) {
	if err != nil {
		_ = log.Output(2, err.Error())
		os.Exit(1)
	}
}
