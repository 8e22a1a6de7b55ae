package mesh_test

import (
	"context"
	"log/slog"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

// These tests run whole members with default options, far apart.

type stateless struct{}

func (stateless) Apply(raft.Entry) any             { return nil }
func (stateless) Snapshot() (fsm.Saver, error)     { return fsm.Bytes(nil), nil }
func (stateless) Restore(fsm.SnapshotReader) error { return nil }

type voter struct {
	*node.Node
	id        raft.PeerID
	transport *Transport
}

// group starts a voter for each letter, and waits until they have settled.
func (w *wan) group(ids string) (leader voter, followers []voter) {
	var peers []raft.Peer
	for _, id := range ids {
		peers = append(peers, raft.Peer{ID: raft.PeerID(id), Addr: wanAddr(raft.PeerID(id))})
	}
	var all []voter
	for _, p := range peers {
		tr := w.open(p.ID)
		n, err := node.Start(node.Options{ID: p.ID, Cluster: "c", Dir: w.t.TempDir(), Peers: peers, Bootstrap: node.BootstrapIfEmpty,
			StateMachine: stateless{}, Transport: tr, Logger: slog.New(slog.DiscardHandler)})
		require.NoError(w.t, err)
		w.t.Cleanup(func() { require.NoError(w.t, n.Stop(context.Background())) })
		all = append(all, voter{n, p.ID, tr})
	}
	require.NoError(w.t, all[0].write(1))
	time.Sleep(3 * time.Second)
	for _, v := range all {
		if v.Status().Role == node.Leader {
			leader = v
		} else {
			followers = append(followers, v)
		}
	}
	return leader, followers
}

func (v voter) write(bytes int) error {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	_, err := v.Apply(ctx, make([]byte, bytes))
	return err
}

// forbidElections fails the test if the term has changed when the returned function is called.
func forbidElections(t *testing.T, v voter) func() {
	term := v.Status().Term
	return func() {
		time.Sleep(3 * time.Second)
		assert.Equal(t, term, v.Status().Term, "there was an election")
	}
}

func TestTenResetsOfTheLeader(t *testing.T) {
	slow.Test(t)
	betweenRegions(t, func(t *testing.T, w *wan) {
		leader, followers := w.group("ABC")
		defer forbidElections(t, leader)()
		var wg sync.WaitGroup
		for range 10 {
			for range 10 {
				time.Sleep(241 * time.Millisecond) // each reset comes at another time after a heartbeat
				for _, v := range []voter{leader, followers[0]} {
					wg.Go(func() { assert.NoError(t, v.write(10)) })
				}
				time.Sleep(10 * time.Millisecond)
			}
			w.Reset(string(leader.id))
		}
		wg.Wait()
	})
}

func TestLargestCommandOnAThinUplink(t *testing.T) {
	slow.Test(t)
	betweenRegions(t, func(t *testing.T, w *wan) {
		leader, _ := w.group("ABCDE")
		defer forbidElections(t, leader)()
		w.SetUplink(string(leader.id), 10e6/8)
		start := time.Now()
		require.NoError(t, leader.write(4<<20))
		t.Logf("committed after %v", time.Since(start))
		require.Less(t, time.Since(start), 15*time.Second, "four copies need 13.4 s")
	})
}

func TestWritesResumeAfterALostBulkConnection(t *testing.T) {
	slow.Test(t)
	betweenRegions(t, func(t *testing.T, w *wan) {
		leader, followers := w.group("ABC")
		defer forbidElections(t, leader)()
		f := followers[0]
		for _, ends := range [][2]raft.PeerID{{leader.id, f.id}, {f.id, leader.id}} {
			require.NoError(t, f.write(200<<10))
			w.bulkConn(ends[0], ends[1]).Hold(string(ends[0]))
			start := time.Now()
			require.NoError(t, f.write(10))
			t.Logf("written after %v", time.Since(start))
			// Three seconds to notice; then the handshakes, finding what was lost, and the write itself.
			require.Less(t, time.Since(start), 3500*time.Millisecond+8*w.roundTrip)
		}
	})
}

func TestFailoverIsAsFastInAnOldGroup(t *testing.T) {
	slow.Test(t)
	for name, age := range map[string]time.Duration{"young": 0, "old": 65 * time.Second} {
		t.Run(name, func(t *testing.T) {
			betweenRegions(t, func(t *testing.T, w *wan) {
				leader, followers := w.group("ABC")
				time.Sleep(age)
				start := time.Now()
				require.NoError(t, leader.transport.Close()) // to the others, the same as kill -9
				next := followers[0]
				for i := 0; next.Status().Role != node.Leader; i++ {
					require.Less(t, time.Since(start), time.Minute)
					time.Sleep(time.Millisecond)
					next = followers[i%2]
				}
				require.NoError(t, next.write(10))
				trips := float64(time.Since(start)) / float64(w.roundTrip)
				t.Logf("written after %.1f round trips", trips)
				require.LessOrEqual(t, trips, 6.0)
			})
		})
	}
}

// The bound is far below the time after which silence alone would replace the leader.
func TestFailoverOnALocalNetwork(t *testing.T) {
	slow.Test(t)
	for name, end := range map[string]func(voter) error{
		"stop": func(v voter) error { return v.Stop(context.Background()) },
		"kill": func(v voter) error { return v.transport.Close() },
	} {
		t.Run(name, func(t *testing.T) {
			onWAN(t, time.Millisecond, func(t *testing.T, w *wan) {
				leader, followers := w.group("ABC")
				start := time.Now()
				require.NoError(t, end(leader))
				if followers[0].write(10) != nil { // it was sent to the old leader
					require.NoError(t, followers[0].write(10))
				}
				require.Less(t, time.Since(start), 100*time.Millisecond)
			})
		})
	}
}
