package service

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"sync"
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
	"github.com/jraft-go/jraft/rafttest"
	"github.com/jraft-go/jraft/transport"
	"github.com/jraft-go/jraft/typed"
)

type bulletin struct{ Notes typed.Log[string] }

var (
	bulletins = typed.New[bulletin]()
	pinNote   = typed.Command(bulletins, "pin", func(b *bulletin, e raft.Entry, text string) (struct{}, error) {
		b.Notes.Append(e, "", text)
		return struct{}{}, nil
	})
	pinnedNotes = typed.Feed(bulletins, "notes", func(b *bulletin) *typed.Log[string] { return &b.Notes })
)

// balanced is three members in virtual time, behind a load balancer like a Service of Kubernetes: it sends each new
// connection to the first member that is ready, and leaves open connections alone.
type balanced struct {
	*rafttest.Group
	t         *testing.T
	protocols *http.Protocols
	servers   []*Server
	routes    []*http.ServeMux
	// listMembers is the setting for new servers.
	listMembers bool
}

// handle adds a route to all members.
func (b *balanced) handle(pattern string, route http.HandlerFunc) {
	for _, mux := range b.routes {
		mux.Handle(pattern, route)
	}
}

func behindBalancer(t *testing.T, test func(*testing.T, *balanced)) {
	for _, version := range []int{1, 2} {
		t.Run(fmt.Sprint("HTTP", version), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b := &balanced{Group: rafttest.New(t, 3, bulletins.NewMachine), t: t, protocols: new(http.Protocols)}
				b.protocols.SetHTTP1(version == 1)
				b.protocols.SetUnencryptedHTTP2(version == 2)
				for _, id := range []raft.PeerID{"n1", "n2", "n3"} {
					b.serve(id)
				}
				b.Leader()
				time.Sleep(time.Minute)
				test(t, b)
			})
		})
	}
}

func (b *balanced) serve(id raft.PeerID) {
	n := b.Node(id)
	b.serveBackend(n, n, func(o ...admin.Option) http.Handler { return admin.Handler(n, o...) })
}

func (b *balanced) serveBackend(backend Backend, n typed.Target, newAdmin func(...admin.Option) http.Handler) {
	mux := http.NewServeMux()
	mux.HandleFunc("POST /{text}", func(w http.ResponseWriter, r *http.Request) {
		result, err := pinNote.Do(r.Context(), n, r.PathValue("text"), Key(r, ""))
		Reply(w, result, err)
	})
	mux.HandleFunc("GET /slow", func(http.ResponseWriter, *http.Request) { time.Sleep(time.Second) })
	mux.HandleFunc("GET /watch", func(w http.ResponseWriter, r *http.Request) { Events(w, r, pinnedNotes, n, "") })

	s := &Server{config: Config{RequestTimeout: 10 * time.Second, Password: "secret"}, ended: make(chan struct{}),
		listener: &pipes{conns: make(chan net.Conn, 100), closed: make(chan struct{})}}
	s.config.Node.Logger, s.config.ListMembers = quiet, b.listMembers
	s.streams, s.endStreams = context.WithCancel(context.Background())
	s.http = &http.Server{Handler: s.handler(), ConnContext: withConn, Protocols: b.protocols}
	s.guard = sync.OnceValue(s.newGuard)
	s.HandleAdmin(newAdmin)
	go func() {
		defer close(s.ended)
		s.cause = s.http.Serve(s.listener)
	}()
	var serving sync.WaitGroup
	serving.Go(func() { assert.NoError(b.t, s.serve(b.t.Context(), backend, mux, func() error { return nil })) })
	b.t.Cleanup(serving.Wait)
	b.servers, b.routes = append(b.servers, s), append(b.routes, mux)
}

func (b *balanced) dial(ctx context.Context, _, _ string) (net.Conn, error) {
	for _, s := range b.servers {
		if s.probe(ctx, "/readyz").OK {
			near, far := net.Pipe()
			s.listener.(*pipes).conns <- far
			return near, nil
		}
	}
	return nil, &net.OpError{Op: "dial", Err: errUnready}
}

// ordinaryClient returns a client that knows nothing of this library, as one in another language.
func (b *balanced) ordinaryClient() *http.Client {
	return &http.Client{Transport: &http.Transport{Protocols: b.protocols, DialContext: b.dial, MaxIdleConnsPerHost: 100}}
}

func (b *balanced) client() *http.Client {
	transport := client.New("http://q")
	transport.Base = b.ordinaryClient().Transport
	return &http.Client{Transport: transport}
}

func statusOf(response *http.Response, err error) int {
	if err != nil {
		return 0
	}
	defer response.Body.Close()
	_, _ = io.Copy(io.Discard, response.Body)
	return response.StatusCode
}

// warmUp leaves c with several idle connections to n1, or with one over HTTP/2.
func (b *balanced) warmUp(c *http.Client) {
	require.Equal(b.t, 200, statusOf(c.Get("http://q/slow")))
	var requests sync.WaitGroup
	for range 10 {
		requests.Go(func() { assert.Equal(b.t, 200, statusOf(c.Get("http://q/slow"))) })
	}
	requests.Wait()
}

func TestAWriteLeavesAMemberThatIsCutOff(t *testing.T) {
	behindBalancer(t, func(t *testing.T, b *balanced) {
		c := b.client()
		b.warmUp(c)
		b.Partition([]raft.PeerID{"n1"}, []raft.PeerID{"n2", "n3"})
		begun := time.Now()
		require.Equal(t, 200, statusOf(c.Post("/note", "", nil)))
		require.Less(t, time.Since(begun), 25*time.Second)
	})
}

func TestAnyClientLosesAtMostOneRequestToAnUnreadyMember(t *testing.T) {
	behindBalancer(t, func(t *testing.T, b *balanced) {
		patient, hasty := b.ordinaryClient(), b.ordinaryClient()
		hasty.Timeout = 2 * time.Second
		b.warmUp(patient)
		b.warmUp(hasty)
		b.Partition([]raft.PeerID{"n1"}, []raft.PeerID{"n2", "n3"})
		time.Sleep(12 * time.Second)
		for _, c := range []*http.Client{patient, hasty} {
			statusOf(c.Post("http://q/first", "", nil))
			time.Sleep(time.Second)
			require.Equal(t, 200, statusOf(c.Post("http://q/second", "", nil)))
		}

		closes := func() bool {
			w := httptest.NewRecorder()
			b.servers[0].handler().ServeHTTP(w, httptest.NewRequest("GET", "/slow", nil))
			return w.Header().Get("Connection") == "close"
		}
		require.True(t, closes())
		b.Heal()
		time.Sleep(10 * time.Second)
		require.False(t, closes())
	})
}

func TestAFeedLeavesAMemberThatIsCutOff(t *testing.T) {
	behindBalancer(t, func(t *testing.T, b *balanced) {
		c := b.client()
		b.warmUp(c)
		time.AfterFunc(time.Minute, func() {
			b.Partition([]raft.PeerID{"n1"}, []raft.PeerID{"n2", "n3"})
			assert.Equal(t, 200, statusOf(b.client().Post("/news", "", nil)))
		})
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
		defer cancel()
		for event, err := range client.Follow[string](ctx, c, "/watch", "") {
			require.NoError(t, err)
			require.Equal(t, "news", event.Value)
			break
		}
	})
}

func TestAnElectionEndsNoConnectionOrFeed(t *testing.T) {
	behindBalancer(t, func(t *testing.T, b *balanced) {
		for range 5 {
			leader := b.Leader()
			b.Partition([]raft.PeerID{leader})
			for range 30 {
				time.Sleep(500 * time.Millisecond)
				for i, s := range b.servers {
					id := raft.PeerID(fmt.Sprint("n", i+1))
					require.False(t, id != leader && s.readiness.failing.Load(), id)
				}
			}
			b.Heal()
			time.Sleep(10*time.Second + 300*time.Millisecond)
		}
	})
}

// A program can make its member unready although the feeds work.
func TestAnUnreadyMemberEndsAFeedThatStillWorks(t *testing.T) {
	behindBalancer(t, func(t *testing.T, b *balanced) {
		response, err := b.ordinaryClient().Get("http://q/watch")
		require.NoError(t, err)
		defer response.Body.Close()
		unready := admin.WithReady(func() error { return errors.New("the cache is cold") })
		b.servers[0].HandleAdmin(func(o ...admin.Option) http.Handler { return admin.Handler(b.Node("n1"), append(o, unready)...) })
		defer time.AfterFunc(time.Minute, func() { _ = response.Body.Close() }).Stop()

		text, err := io.ReadAll(response.Body)
		require.NoError(t, err)
		require.Contains(t, string(text), "event: error\ndata: {\"error\":\"this member is not ready")
	})
}

// brittle is a state machine that panics at its next command once it is told to.
type brittle struct {
	fsm.StateMachine
	breaks *atomic.Bool
}

func (m brittle) Unwrap() fsm.StateMachine { return m.StateMachine }

func (m brittle) Apply(e raft.Entry) any {
	if m.breaks.Load() {
		panic("a fault of the test")
	}
	return m.StateMachine.Apply(e)
}

func TestOneFailedReplicaEndsNoFeedOfAnotherGroup(t *testing.T) {
	slow.Test(t)
	synctest.Test(t, func(t *testing.T) {
		var breaks atomic.Bool
		var processes []*cluster.Cluster
		network, seeds := transport.NewNetwork(1), []string{"n1:1", "n2:1", "n3:1"}
		for _, addr := range seeds {
			host := node.HostOptions{ID: raft.PeerID(addr[:2]), Dir: t.TempDir(), Transport: network.Transport(addr), Logger: quiet}
			process, err := cluster.Start(t.Context(), host, bulletins, cluster.Options{
				Seeds: seeds, Admit: autopilot.AdmitAll, Bootstrap: node.BootstrapIfEmpty,
				Configure: func(name string, o *node.Options) {
					if name == "broken" && host.ID == "n1" {
						o.StateMachine = brittle{o.StateMachine, &breaks}
					}
				}})
			require.NoError(t, err)
			t.Cleanup(func() { assert.NoError(t, errors.Join(process.Stop(context.Background()), host.Transport.Close())) })
			processes = append(processes, process)
		}
		first := processes[0]
		time.Sleep(10 * time.Second)
		require.NoError(t, errors.Join(first.Create(t.Context(), "sound"), first.Create(t.Context(), "broken")))
		b := &balanced{t: t, protocols: new(http.Protocols)}
		b.protocols.SetHTTP1(true)
		b.serveBackend(first, first.Group("sound"), func(o ...admin.Option) http.Handler { return admin.ClusterHandler(first, o...) })
		time.Sleep(10 * time.Second)
		response, err := b.ordinaryClient().Get("http://q/watch")
		require.NoError(t, err)
		defer response.Body.Close()
		ended := make(chan string, 1)
		go func() {
			text, _ := io.ReadAll(response.Body)
			ended <- string(text)
		}()

		breaks.Store(true)
		_, _ = pinNote.Do(t.Context(), processes[1].Group("broken"), "note") // the failing replica may lead
		time.Sleep(30 * time.Second)
		require.Contains(t, b.servers[0].probe(t.Context(), "/readyz").Error, "miss this process")
		require.Empty(t, ended)

		network.Partition(seeds[:1])
		time.Sleep(30 * time.Second)
		require.Len(t, ended, 1, "a process that is cut off ends its feeds")
	})
}
