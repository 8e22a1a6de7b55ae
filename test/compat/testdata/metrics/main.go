// Metrics prints the name, type and labels of each metric that members and Hosts export.
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"path/filepath"
	"strings"

	"github.com/prometheus/client_golang/prometheus"

	raftprom "github.com/jraft-go/jraft/contrib/prometheus"
	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

type stateless struct{}

func (stateless) Apply(raft.Entry) any             { return nil }
func (stateless) Snapshot() (fsm.Saver, error)     { return fsm.Bytes(nil), nil }
func (stateless) Restore(fsm.SnapshotReader) error { return nil }

type broken struct{ stateless }

func (broken) Apply(raft.Entry) any { panic("on purpose") }

func main() {
	if err := run(context.Background()); err != nil {
		log.Fatal(err)
	}
}

func run(ctx context.Context) error {
	dir, err := os.MkdirTemp("", "metrics")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	return errors.Join(ofMembers(ctx, dir), ofHost(ctx, filepath.Join(dir, "host")))
}

func ofMembers(ctx context.Context, dir string) (err error) {
	network, registry := transport.NewNetwork(1), prometheus.NewRegistry()
	peers := []raft.Peer{{ID: "learner", Addr: "learner:1"}, {ID: "voter", Addr: "voter:1"}}
	var n *node.Node
	for _, p := range peers {
		n, err = node.Start(node.Options{
			ID: p.ID, Dir: filepath.Join(dir, string(p.ID)), Learners: peers[:1], Peers: peers[1:],
			StateMachine: stateless{}, Transport: network.Transport(p.Addr),
		})
		if err != nil {
			return err
		}
		defer n.Stop(ctx)
		registry.MustRegister(raftprom.NewCollector(n))
	}
	if _, err := n.Apply(ctx, []byte("x")); err != nil {
		return err
	}
	return list("metric", registry)
}

// ofHost runs a group that works, and one that fails, so that there is a finding.
func ofHost(ctx context.Context, dir string) error {
	self := raft.Peer{ID: "host", Addr: "host:1"}
	h, err := node.NewHost(node.HostOptions{
		ID: self.ID, Cluster: "compat", Dir: dir, Transport: transport.NewNetwork(1).Transport(self.Addr),
	})
	if err != nil {
		return err
	}
	defer h.Stop(ctx)
	for g, state := range map[raft.GroupID]fsm.StateMachine{"works": stateless{}, "fails": broken{}} {
		n, err := h.Start(node.Options{
			Group: g, Peers: []raft.Peer{self}, Bootstrap: node.BootstrapIfEmpty, StateMachine: state,
		})
		if err != nil {
			return err
		}
		if _, err := n.Apply(ctx, []byte("x")); g == "fails" {
			<-n.Done()
		} else if err != nil {
			return err
		}
	}
	registry := prometheus.NewRegistry()
	registry.MustRegister(raftprom.NewHostCollector(h))
	return list("host metric", registry)
}

func list(subject string, registry *prometheus.Registry) error {
	families, err := registry.Gather()
	for _, f := range families {
		for _, m := range f.Metric {
			items := []string{f.GetType().String()}
			for _, l := range m.Label {
				if name := l.GetName(); name == "peer" || name == "group" || name == "follower" {
					items = append(items, name)
				} else { // alerting rules select by these labels' values
					items = append(items, name+"="+strings.ReplaceAll(l.GetValue(), " ", "_"))
				}
			}
			fmt.Printf("%s %s: %s\n", subject, f.GetName(), strings.Join(items, " "))
		}
	}
	return err
}
