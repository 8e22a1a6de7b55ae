package node

import (
	"github.com/jraft-go/jraft/internal/bridge"
	"github.com/jraft-go/jraft/raft"
)

func init() {
	bridge.CommandOf = func(opts any) (bridge.Command, error) {
		o, err := collect(opts.([]ApplyOption))
		return bridge.Command{ExpectTerm: o.ExpectTerm, Version: o.Version,
			InSession: o.Session != nil}, err
	}
	bridge.ReadOf = func(opts any) (bridge.Read, error) {
		o, err := readOptions(opts.([]ReadOption))
		return bridge.Read{Mode: uint8(o.Mode), AtLeast: o.AtLeast, MaxStale: o.MaxStale}, err
	}
	bridge.StandingOf = func(node any) bridge.Standing {
		n := node.(*Node)
		return bridge.Standing{Leader: n.replica.View().Leader, Settled: n.replica.Settled()}
	}
	bridge.SeemsDown = func(host any, peer raft.PeerID) bool {
		return host.(*Host).runtime.SeemsDown(peer)
	}
}
