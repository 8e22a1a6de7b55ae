//go:build !older || service

package systems

import (
	"context"

	"github.com/jraft-go/jraft/bench/internal/control"
	"github.com/jraft-go/jraft/node"
)

// doOnNode handles the requests that don't depend on the state machine.
func doOnNode(n *node.Node, r control.Request) (a control.Answer, err error) {
	switch r.Op {
	case control.OpStatus:
		s := n.Status()
		a.Term, a.Replica = uint64(s.Term), control.Replica{
			Last: uint64(s.Last), Applied: uint64(s.Applied), Snapshot: uint64(s.Snapshot.Last.Index),
			Bytes: s.Snapshot.Bytes, Arrived: s.InstallingBytes, NoVote: len(s.NoVote),
		}
	case control.OpSnapshot:
		_, err = n.Snapshot(context.Background())
	case control.OpTune:
		t := n.Tuning()
		t.Snapshot.BytesPerSecond, t.Snapshot.TrailingEntries = r.Bytes, -1
		err = n.Tune(t)
	default:
		err = unknown(r)
	}
	return a, err
}
