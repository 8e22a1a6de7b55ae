package service

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/admin"
	"github.com/jraft-go/jraft/autopilot"
	"github.com/jraft-go/jraft/client"
	"github.com/jraft-go/jraft/cluster"
	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
	"github.com/jraft-go/jraft/typed"
)

// addressed is the members n0, n1 and so on in virtual time, which clients reach by those names. The first three are
// the founders, and n0 leads.
type addressed struct {
	balanced
	network *transport.Network
	nodes   []*node.Node
	// lag is how long after its time n2 applies each command.
	lag atomic.Int64
}

type lagging struct {
	fsm.StateMachine
	lag *atomic.Int64
}

func (m lagging) Unwrap() fsm.StateMachine { return m.StateMachine }

func (m lagging) Apply(e raft.Entry) any {
	time.Sleep(time.Until(e.Time.Add(time.Duration(m.lag.Load()))))
	return m.StateMachine.Apply(e)
}

func peerNumber(i int) raft.Peer {
	return raft.Peer{ID: raft.PeerID(fmt.Sprint("n", i)), Addr: fmt.Sprintf("n%d:1", i)}
}

func urlLabel(i int) map[string]string {
	return map[string]string{admin.URLLabel: fmt.Sprintf("http://n%d/raft", i)}
}

func newAddressed(t *testing.T, members int, listMembers bool) *addressed {
	a := &addressed{balanced: balanced{t: t, listMembers: listMembers}, network: transport.NewNetwork(1)}
	founders := []raft.Peer{peerNumber(0), peerNumber(1), peerNumber(2)}
	founders[0].Priority = 1
	for i := range members {
		p := peerNumber(i)
		o := node.Options{ID: p.ID, Dir: t.TempDir(), Peers: founders, Transport: a.network.Transport(p.Addr),
			StateMachine: bulletins.NewMachine(), Labels: urlLabel(i), Logger: quiet}
		if i == 2 {
			o.StateMachine = lagging{o.StateMachine, &a.lag}
		}
		n, err := node.Start(o)
		require.NoError(t, err)
		t.Cleanup(func() { _, _ = n.Stop(context.Background()), o.Transport.Close() })
		a.nodes = append(a.nodes, n)
		a.serveBackend(n, n, func(o ...admin.Option) http.Handler { return admin.Handler(n, o...) })
	}
	time.Sleep(10 * time.Second)
	return a
}

func (a *addressed) clientOfFounders() *http.Client {
	return a.clientOf("http://n0", "http://n1", "http://n2")
}

func (a *addressed) clientOf(urls ...string) *http.Client {
	transport := client.New(urls...)
	transport.LearnMembers = true
	transport.Base = &http.Transport{DialContext: func(_ context.Context, _, addr string) (net.Conn, error) {
		listener := a.servers[addr[1]-'0'].listener.(*pipes)
		select {
		case <-listener.closed:
			return nil, &net.OpError{Op: "dial", Err: net.ErrClosed}
		default:
			near, far := net.Pipe()
			listener.conns <- far
			return near, nil
		}
	}}
	a.t.Cleanup(transport.CloseIdleConnections)
	return &http.Client{Transport: transport}
}

// list returns the members that a server lists.
func (a *addressed) list(server int) string {
	w, r := httptest.NewRecorder(), httptest.NewRequest("GET", "/slow", nil)
	r.Header.Set(membersHeader, "?")
	a.servers[server].handler().ServeHTTP(w, r)
	return w.Header().Get(membersHeader)
}

// With the shorter lag, the member's readiness probe passes.
func TestTheClientLeavesAMemberThatIsBehind(t *testing.T) {
	slow.Test(t)
	for _, lag := range []time.Duration{3 * time.Second, 7 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			a := newAddressed(t, 3, false)
			var reads atomic.Int32
			a.handle("GET /read", func(_ http.ResponseWriter, r *http.Request) {
				if r.Host == "n2" {
					reads.Add(1)
				}
			})
			c := a.clientOfFounders()
			readsOfN2 := func() int {
				for range 30 {
					_, err := pinNote.Do(t.Context(), a.nodes[0], "note")
					require.NoError(t, err)
					require.Equal(t, 200, statusOf(c.Get("/read")))
					time.Sleep(500 * time.Millisecond)
				}
				return int(reads.Swap(0))
			}
			a.lag.Store(int64(lag))
			require.LessOrEqual(t, readsOfN2(), 4)
			require.Zero(t, readsOfN2())
			a.lag.Store(0)
			readsOfN2()
			require.Equal(t, 10, readsOfN2())
			require.Empty(t, a.list(0), "without ListMembers")
		})
	}
}

func TestTheClientOutlivesTheReplacementOfAllMachines(t *testing.T) {
	slow.Test(t)
	synctest.Test(t, func(t *testing.T) {
		a := newAddressed(t, 6, true)
		c := a.clientOfFounders()
		for i := range 3 {
			_, err := a.nodes[i+1].ChangePeers(t.Context(), node.Add(peerNumber(i+3)), node.Remove(peerNumber(i).ID))
			require.NoError(t, err)
			require.NoError(t, a.nodes[i].Stop(t.Context()))
			for range 5 {
				time.Sleep(time.Second)
				require.Equal(t, 200, statusOf(c.Post("/note", "", nil)))
			}
		}
		require.Equal(t, "http://n3,http://n4,http://n5", a.list(3))
	})
}

// A stream has only one response, so its client would know only the members from the time when the stream began.
func TestAFollowerOutlivesTheReplacementOfAllMachines(t *testing.T) {
	slow.Test(t)
	synctest.Test(t, func(t *testing.T) {
		a := newAddressed(t, 6, true)
		// The followers begin on all founders, including the one that is replaced last.
		notes := make([]atomic.Int32, 3)
		for i := range notes {
			c := a.clientOf(fmt.Sprint("http://n", i))
			go func() {
				// The client has just learned the members when the stream begins.
				assert.Equal(t, 405, statusOf(c.Get("/note")))
				for _, err := range client.Follow[string](t.Context(), c, "/watch", "") {
					if err == nil {
						notes[i].Add(1)
					}
				}
			}()
		}
		time.Sleep(time.Second)
		for i := range 3 {
			_, err := a.nodes[i+1].ChangePeers(t.Context(), node.Add(peerNumber(i+3)), node.Remove(peerNumber(i).ID))
			require.NoError(t, err)
			require.NoError(t, a.nodes[i].Stop(t.Context()))
			_, err = pinNote.Do(t.Context(), a.nodes[i+3], "note", typed.Key(fmt.Sprint(i)))
			require.NoError(t, err)
			time.Sleep(20 * time.Second)
		}
		for i := range notes {
			assert.EqualValues(t, 3, notes[i].Load(), "the follower that began on n%d", i)
		}
	})
}

func TestAFeedEndsOnlyForAFollowerWhoseListIsOutdated(t *testing.T) {
	slow.Test(t)
	synctest.Test(t, func(t *testing.T) {
		a := newAddressed(t, 4, true)
		var ended [3]atomic.Bool
		for i, value := range []string{"", "?", "follow"} {
			r := httptest.NewRequestWithContext(t.Context(), "GET", "/watch", nil)
			r.Header.Set(membersHeader, value)
			go func() {
				a.servers[0].handler().ServeHTTP(httptest.NewRecorder(), r)
				ended[i].Store(true)
			}()
		}
		endedSoon := func() []bool {
			time.Sleep(10 * time.Second)
			return []bool{ended[0].Load(), ended[1].Load(), ended[2].Load()}
		}
		require.Equal(t, []bool{false, false, false}, endedSoon())
		_, err := a.nodes[0].ChangePeers(t.Context(), node.Add(peerNumber(3)))
		require.NoError(t, err)
		require.Equal(t, []bool{false, false, true}, endedSoon())
	})
}

func TestAClusterListsItsProcesses(t *testing.T) {
	slow.Test(t)
	synctest.Test(t, func(t *testing.T) {
		a := newAddressed(t, 0, true)
		for i := range 2 {
			p := peerNumber(i)
			host := node.HostOptions{ID: p.ID, Dir: t.TempDir(), Transport: a.network.Transport(p.Addr), Logger: quiet}
			c, err := cluster.Start(t.Context(), host, bulletins,
				cluster.Options{Seeds: []string{"n0:1"}, Replicas: 1, Admit: autopilot.AdmitAll, Labels: urlLabel(i)})
			require.NoError(t, err)
			t.Cleanup(func() { _, _ = c.Stop(context.Background()), host.Transport.Close() })
			a.serveBackend(c, nil, func(o ...admin.Option) http.Handler { return admin.ClusterHandler(c, o...) })
			time.Sleep(30 * time.Second)
		}
		require.Equal(t, "http://n0,http://n1", a.list(0))
	})
}

func TestTheListOfMembersIsShortAndHasNoPassword(t *testing.T) {
	members := []map[string]string{nil, {admin.URLLabel: "https://ann:secret@a/raft"}, {admin.URLLabel: "https://b/admin"}}
	require.Empty(t, memberList(members))
	for i := range 1000 {
		members = append(members, urlLabel(i))
	}
	require.InDelta(t, maxListBytes-10, len(memberList(members)), 10)
}
