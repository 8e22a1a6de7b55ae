package node

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/raft"
)

// stamper answers each command with its time.
type stamper struct {
	abacus
	t    *testing.T
	node atomic.Pointer[Node]
}

func (s *stamper) Apply(e raft.Entry) any {
	if n := s.node.Load(); n != nil {
		assert.False(s.t, n.Now().Before(e.Time), "a reader can see this command's effect at any moment")
	}
	return e.Time
}

// startStamper starts the group "g" in a Host, or beside it.
func (b *box) startStamper(t *testing.T, hosted bool) *Node {
	machine := &stamper{t: t}
	o := Options{Group: "g", Peers: b.rack.peers, Bootstrap: BootstrapIfEmpty, StateMachine: machine}
	start := b.Start
	if !hosted {
		b.halt()
		o.ID, o.Dir, o.Transport, o.Logger = b.options.ID, b.options.Dir+"/alone", b.options.Transport, b.options.Logger
		start = Start
	}
	n, err := start(o)
	require.NoError(t, err)
	t.Cleanup(func() { assert.NoError(t, n.Stop(b.rack.within(time.Minute))) })
	machine.node.Store(n)
	return n
}

func TestNowIsTheTimeOfTheNextCommand(t *testing.T) {
	slow.Test(t)
	for _, c := range []struct {
		name             string
		hosted, snapshot bool
		ahead            time.Duration
	}{
		{name: "right clocks"},
		{name: "the log is ahead", ahead: time.Hour},
		{name: "a snapshot is ahead", ahead: time.Hour, snapshot: true},
		{name: "right clocks in a Host", hosted: true},
		{name: "the log is ahead in a Host", hosted: true, ahead: time.Hour},
	} {
		t.Run(c.name, func(t *testing.T) {
			dir := t.TempDir()
			start := func(t *testing.T) (r *rack, nodes []*Node) {
				r = newRack(t, 3, onRealDisk, func(b *box) { b.options.Dir = dir + "/" + string(b.options.ID) })
				for _, b := range r.boxes {
					nodes = append(nodes, b.startStamper(t, c.hosted))
				}
				return r, nodes
			}
			write := func(t *testing.T, r *rack, n *Node) time.Time {
				result, err := n.Apply(r.within(time.Minute), []byte("x"))
				require.NoError(t, err)
				synctest.Wait()
				return result.Value.(time.Time)
			}
			var last time.Time
			synctest.Test(t, func(t *testing.T) { // The clock of each bubble begins at the same time.
				time.Sleep(c.ahead)
				r, nodes := start(t)
				last = write(t, r, nodes[0])
				for _, n := range nodes {
					if c.snapshot {
						require.NoError(t, n.WaitApplied(r.within(time.Minute), nodes[0].Status().Applied))
						_, err := n.Snapshot(r.within(time.Minute))
						require.NoError(t, err)
					}
				}
			})
			synctest.Test(t, func(t *testing.T) {
				r, nodes := start(t)
				for _, n := range nodes {
					if !c.snapshot {
						_, err := n.Read(r.within(time.Minute))
						require.NoError(t, err)
					}
					require.False(t, n.Now().Before(last), "after a restart")
				}
				agree := func(writer *Node) {
					var times []time.Time
					for _, n := range nodes {
						times = append(times, n.Now())
					}
					stamp := write(t, r, writer)
					for _, now := range times {
						require.WithinDuration(t, stamp, now, 200*time.Millisecond)
					}
				}
				write(t, r, nodes[0])
				time.Sleep(time.Minute) // A Host's group falls asleep.
				agree(nodes[0])

				r.net.Partition([]string{r.peers[0].Addr}, []string{r.peers[1].Addr, r.peers[2].Addr})
				time.Sleep(10 * time.Second)
				write(t, r, nodes[1])
				time.Sleep(time.Minute)
				agree(nodes[1])
			})
		})
	}
}
