package node_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	hosts "github.com/jraft-go/jraft/internal/hosttest/fleet"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

func TestABrokenGroupHoldsUpNoUpgrade(t *testing.T) {
	slow.Test(t)
	for name, broken := range map[string][]raft.PeerID{
		"it has a leader": {"a", "b", "d"},
		"it has none, and no other group reaches that process":  {"a", "e"},
		"it has none, and the two processes have not met since": {"b", "e"},
	} {
		t.Run(name, func(t *testing.T) {
			inFleet(t, func(t *testing.T, f *hosts.Fleet) {
				version, all := uint32(1), []raft.PeerID{"a", "b", "c", "d", "e"}
				f.BeforeReplica = func(_ raft.PeerID, o *node.Options, _ *hosts.State) error {
					o.Version = version
					return nil
				}
				f.Boot(all...)
				f.Found("broken", broken...)
				f.Found("near", "a", "b", "d")
				f.Found("far", "a", "b", "c")
				time.Sleep(5 * time.Second)

				version = 2
				if broken[0] == "b" { // so e sends no heartbeats to the next run of b
					f.Stop("e")
				}
				for _, id := range all {
					if id != "e" || broken[0] != "b" {
						f.Stop(id)
					}
					p := f.Open(id)
					for g := range p.Stored() {
						if g != "broken" || id != broken[len(broken)-1] { // that replica can't start
							_, err := p.StartReplica(node.Options{Group: g})
							require.NoError(t, err)
						}
					}
					time.Sleep(3 * time.Second)
				}
				time.Sleep(15 * time.Second)
				for g, want := range map[raft.GroupID]uint32{"broken": 1, "near": 2, "far": 2} {
					require.Equal(t, want, f.Member(broken[0], g).Status().Configuration.Version, g)
				}
			})
		})
	}
}
