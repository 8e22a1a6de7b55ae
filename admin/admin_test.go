package admin_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/admin"
	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/rafttest"
	"github.com/jraft-go/jraft/transport"
)

// text is a state machine whose state is all commands.
type text struct{ bytes.Buffer }

func newText() fsm.StateMachine { return &text{} }

func (t *text) Apply(e raft.Entry) any {
	if string(e.Data) == "panic" {
		panic("as told")
	}
	t.Write(e.Data)
	return nil
}

func (t *text) Snapshot() (fsm.Saver, error) { return fsm.Bytes(bytes.Clone(t.Bytes())), nil }

func (t *text) Restore(r fsm.SnapshotReader) error {
	t.Reset()
	_, err := t.ReadFrom(r)
	return err
}

var anybody = admin.WithAuthorize(func(*http.Request) error { return nil })

// withGroup runs a test with three members in virtual time.
func withGroup(t *testing.T, test func(*testing.T, *rafttest.Group)) {
	synctest.Test(t, func(t *testing.T) {
		g := rafttest.New(t, 3, newText)
		g.Apply([]byte("a"))
		test(t, g)
	})
}

// follower returns a member that does not lead.
func follower(g *rafttest.Group) raft.PeerID {
	if g.Leader() == "n1" {
		return "n2"
	}
	return "n1"
}

type response struct {
	*httptest.ResponseRecorder
	body map[string]any
}

// send sends a request to a member, whose response is JSON.
func send(
	t *testing.T, n *node.Node, request string, body io.Reader, opts ...admin.Option,
) response {
	t.Helper()
	method, target, _ := strings.Cut(request, " ")
	out := response{ResponseRecorder: httptest.NewRecorder()}
	r := httptest.NewRequestWithContext(t.Context(), method, target, body)
	admin.Handler(n, opts...).ServeHTTP(out, r)
	require.NoError(t, json.Unmarshal(out.Body.Bytes(), &out.body), out.Body.String())
	return out
}

const threeVoters = "n1 voter, n2 voter, n3 voter"

func members(r response) string {
	var list []string
	for _, m := range r.body["members"].([]any) {
		list = append(list, fmt.Sprint(m.(map[string]any)["id"], " ", m.(map[string]any)["role"]))
	}
	return strings.Join(list, ", ")
}

func TestProbes(t *testing.T) {
	withGroup(t, func(t *testing.T, g *rafttest.Group) {
		lead, other := g.Leader(), follower(g)
		for _, id := range []raft.PeerID{lead, other} {
			require.Equal(t, 200, send(t, g.Node(id), "GET /healthz", nil).Code)
			require.Equal(t, 200, send(t, g.Node(id), "GET /readyz", nil).Code)
		}

		stopping := admin.WithReady(func() error { return errors.New("about to stop") })
		r := send(t, g.Node(other), "GET /readyz", nil, stopping)
		require.Equal(t, 503, r.Code)
		require.Contains(t, r.body["error"], "about to stop")

		g.Partition([]raft.PeerID{other})
		time.Sleep(time.Minute)
		require.Equal(t, 200, send(t, g.Node(other), "GET /healthz", nil).Code, "it works alone")
		begin := time.Now()
		r = send(t, g.Node(other), "GET /readyz", nil)
		require.Less(t, time.Since(begin), time.Second)
		require.Equal(t, 503, r.Code)
		require.NotEmpty(t, r.body["error"])
		require.NotContains(t, r.body, "problems", "they name addresses, and a probe needs no password")
		r = send(t, g.Node(other), "GET /status", nil)
		require.Contains(t, fmt.Sprint(r.body["problems"]), "1 of 3 voters are up, a leader needs 2")
	})
}

// A client that goes by the probe must not be sent to a member that refuses everything.
func TestRemovedMemberIsNotReady(t *testing.T) {
	withGroup(t, func(t *testing.T, g *rafttest.Group) {
		n := g.Node(follower(g))
		_, err := g.Node(g.Leader()).ChangePeers(t.Context(), node.Remove(n.Status().ID))
		require.NoError(t, err)
		for !n.Status().Removed {
			time.Sleep(time.Millisecond)
		}
		r := send(t, n, "GET /readyz", nil)
		require.Equal(t, 503, r.Code)
		require.Contains(t, r.body["error"], "removed")
	})
}

// While a new member catches up, its state is as fresh as that of others, but the leader does not
// listen to it yet: requests of its clients would wait.
func TestNewMemberIsReadyOnceItIsAdded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := transport.NewNetwork(1)
		peer := func(id raft.PeerID) raft.Peer { return raft.Peer{ID: id, Addr: string(id) + ":1"} }
		start := func(id raft.PeerID) *node.Node {
			link := network.Transport(peer(id).Addr)
			n, err := node.Start(node.Options{
				ID: id, Dir: t.TempDir(), Peers: []raft.Peer{peer("n1")},
				StateMachine: newText(), Transport: link,
			})
			require.NoError(t, err)
			t.Cleanup(func() { _, _ = n.Stop(context.Background()), link.Close() })
			return n
		}
		leader, joiner := start("n1"), start("n2")
		failed := make(chan error, 1)
		go func() {
			_, err := leader.ChangePeers(t.Context(), node.Add(peer("n2"), peer("n3")))
			failed <- err
		}()
		require.Eventually(t, func() bool {
			ctx, stop := context.WithTimeout(t.Context(), time.Second)
			defer stop()
			_, err := joiner.Read(ctx, node.MaxStale(5*time.Second))
			return err == nil
		}, 8*time.Second, 10*time.Millisecond, "n2 catches up, while the change waits for n3")
		r := send(t, joiner, "GET /readyz", nil)
		require.Equal(t, 503, r.Code)
		require.Contains(t, r.body["error"], "not been added")
		require.ErrorIs(t, <-failed, raft.ErrCatchUp)

		_, err := leader.ChangePeers(t.Context(), node.Add(peer("n2")))
		require.NoError(t, err)
		require.Equal(t, 200, send(t, joiner, "GET /readyz", nil).Code)
	})
}

func TestPage(t *testing.T) {
	withGroup(t, func(t *testing.T, g *rafttest.Group) {
		get := func(path string, opts ...admin.Option) *httptest.ResponseRecorder {
			out := httptest.NewRecorder()
			admin.Handler(g.Node("n1"), opts...).ServeHTTP(out, httptest.NewRequest("GET", path, nil))
			return out
		}
		page := get("/")
		require.Equal(t, 200, page.Code)
		require.Contains(t, page.Header().Get("Content-Security-Policy"), "default-src 'none'")
		links := regexp.MustCompile(`(?:src|href)="([^"]+)"`).FindAllStringSubmatch(page.Body.String(), -1)
		require.NotEmpty(t, links)
		for _, l := range links {
			require.Equal(t, 200, get("/"+l[1]).Code, l[1])
		}
		require.Equal(t, 200, get("/knowledge.js").Code, "only other scripts name it")
		refuse := admin.WithAuthorize(func(*http.Request) error { return admin.ErrPassword })
		refused := get("/", refuse)
		require.Equal(t, 401, refused.Code)
		require.Contains(t, refused.Header().Get("WWW-Authenticate"), "Basic")

		require.NotContains(t, get("/status").Body.String(), "read_time")
		require.Contains(t, get("/status?read=true").Body.String(), "read_time")
		g.Partition([]raft.PeerID{"n1"})
		time.Sleep(time.Minute)
		require.NotContains(t, get("/status?read=true").Body.String(), "read_time", "nobody answers")
	})
}

func TestFailedMemberIsNotHealthy(t *testing.T) {
	withGroup(t, func(t *testing.T, g *rafttest.Group) {
		n := g.Node(g.Leader())
		_, err := n.Apply(t.Context(), []byte("panic"))
		require.ErrorIs(t, err, raft.ErrFailed)
		<-n.Done()
		r := send(t, n, "GET /healthz", nil)
		require.Equal(t, 503, r.Code)
		require.Contains(t, r.body["error"], "has failed")
		require.Equal(t, 503, send(t, n, "GET /readyz", nil).Code)
		require.Contains(t, fmt.Sprint(send(t, n, "GET /status", nil).body["problems"]), "has failed")
	})
}

func TestBackupAdvisesStaleOnlyWhereThatWorks(t *testing.T) {
	withGroup(t, func(t *testing.T, g *rafttest.Group) {
		refusal := func(n *node.Node) any { return send(t, n, "POST /backup", nil, anybody).body["error"] }
		failed, alone := g.Node(g.Leader()), follower(g)
		g.Partition([]raft.PeerID{alone})
		_, err := failed.Apply(t.Context(), []byte("panic"))
		require.ErrorIs(t, err, raft.ErrFailed)
		<-failed.Done()
		require.Equal(t, 503, send(t, failed, "POST /backup?stale=true", nil, anybody).Code)
		require.Contains(t, refusal(failed), "has failed")
		require.NotContains(t, refusal(failed), "stale=true")

		n := g.Node(alone)
		time.Sleep(time.Minute)
		require.Contains(t, refusal(n), "stale=true (raftctl backup --stale)")
		require.NotEmpty(t, backup(t, n, "stale=true"))

		require.NoError(t, n.Stop(t.Context()))
		require.Equal(t, 503, send(t, n, "POST /backup?stale=true", nil, anybody).Code)
		require.NotContains(t, refusal(n), "stale=true")
	})
}

func TestBackupAdvisesStaleIfTheLeaderDoesNotAnswer(t *testing.T) {
	withGroup(t, func(t *testing.T, g *rafttest.Group) {
		n := g.Node(g.Leader())
		g.Partition([]raft.PeerID{g.Leader()})

		require.Contains(t, send(t, n, "POST /backup?timeout=10ms", nil, anybody).body["error"], "stale=true")
	})
}

func TestMembersChangeFromAnyMember(t *testing.T) {
	withGroup(t, func(t *testing.T, g *rafttest.Group) {
		n := g.Node(follower(g))
		r := send(t, n, "GET /members", nil)
		require.Equal(t, threeVoters, members(r))
		index := r.body["configuration_index"]

		r = send(t, n, "POST /members?demote=n3", nil, anybody)
		require.Equal(t, 200, r.Code, r.Body)
		require.Equal(t, "n1 voter, n2 voter, n3 learner", members(r))

		r = send(t, n, fmt.Sprintf("POST /members?remove=n3&if-index=%v", index), nil, anybody)
		require.Equal(t, 409, r.Code, r.Body)
		require.Equal(t, "no", r.body["changed"])

		for _, step := range []struct{ change, want string }{
			{"promote=n3&priority=n3=7", threeVoters},
			{"replace=n1=n1:1&replace=n2=n2:1&learner=n3=n3:1", "n1 voter, n2 voter, n3 learner"},
			{"replace=n1=n1:1&replace=n2=n2:1", "n1 voter, n2 voter"},
			{"learner=n3=n3:1", "n1 voter, n2 voter, n3 learner"},
			{"add=n3=n3:1", threeVoters},
			{"remove=n3", "n1 voter, n2 voter"},
		} {
			r = send(t, n, "POST /members?"+step.change, nil, anybody)
			require.Equal(t, 200, r.Code, r.Body)
			require.Equal(t, step.want, members(r))
		}
	})
}

var changes = []string{
	"POST /members?remove=n3", "POST /transfer", "POST /snapshot", "POST /backup", "POST /restore",
}

func TestChangesNeedAuthorization(t *testing.T) {
	withGroup(t, func(t *testing.T, g *rafttest.Group) {
		n := g.Node("n1")
		before := n.Status().Configuration
		nobody := admin.WithAuthorize(func(*http.Request) error { return errors.New("who are you?") })
		for _, request := range changes {
			r := send(t, n, request, nil)
			require.Equal(t, 403, r.Code, request)
			require.Contains(t, r.body["error"], "admin.WithAuthorize")

			r = send(t, n, request, nil, nobody)
			require.Equal(t, 403, r.Code, request)
			require.Equal(t, map[string]any{"error": "who are you?", "changed": "no", "code": "forbidden"}, r.body)
		}
		require.Equal(t, before, n.Status().Configuration)

		require.Equal(t, 403, send(t, n, "GET /status", nil, nobody).Code)
		require.Equal(t, 403, send(t, n, "GET /members", nil, nobody).Code)
		require.Equal(t, 200, send(t, n, "GET /healthz", nil, nobody).Code, "a probe has no password")
		require.Equal(t, 200, send(t, n, "GET /readyz", nil, nobody).Code, "a probe has no password")
	})
}

func TestCrossOriginRequestsChangeNothing(t *testing.T) {
	withGroup(t, func(t *testing.T, g *rafttest.Group) {
		out, r := httptest.NewRecorder(), httptest.NewRequest("POST", "/members?remove=n3", nil)
		r.Header.Set("Origin", "https://example.org")
		r.Header.Set("Sec-Fetch-Site", "cross-site")
		admin.Handler(g.Node("n1"), anybody).ServeHTTP(out, r)
		require.Equal(t, 403, out.Code)
		require.Equal(t, threeVoters, members(send(t, g.Node("n1"), "GET /members", nil)))
	})
}

func TestWrongRequestsChangeNothing(t *testing.T) {
	withGroup(t, func(t *testing.T, g *rafttest.Group) {
		lead := g.Leader()
		n := g.Node(lead)
		for _, request := range []string{
			"POST /transfer?too=n3", "POST /transfer?to=n3&timeout=3", "POST /transfer?timeout=-1s",
			"POST /members", "POST /members?remove=n3=n3:1", "POST /members?add=n4",
			"POST /members?priority=n3", "POST /members?remove=n3&if-index=new", "POST /restore?to=n1",
			"POST /members?remove=n1&remove=n2&remove=n3",
		} {
			r := send(t, n, request, nil, anybody)
			require.Equal(t, 400, r.Code, "%s: %s", request, r.Body)
			require.Equal(t, "no", r.body["changed"], request)
		}
		r := send(t, n, "POST /transfer", strings.NewReader(`{"to": "n3"}`), anybody)
		require.Equal(t, 400, r.Code, "the target must not be ignored")
		require.Equal(t, lead, g.Leader())
		require.Equal(t, threeVoters, members(send(t, n, "GET /members", nil)))
	})
}

func TestTransferToTheMemberInAForm(t *testing.T) {
	withGroup(t, func(t *testing.T, g *rafttest.Group) {
		to := follower(g)
		r := httptest.NewRequest("POST", "/transfer", strings.NewReader("to="+string(to)))
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded") // as curl -d does
		out := httptest.NewRecorder()
		admin.Handler(g.Node("n3"), anybody).ServeHTTP(out, r)
		require.JSONEq(t, fmt.Sprintf(`{"leader": %q}`, to), out.Body.String())
		require.Equal(t, to, g.Leader())
	})
}

func TestWithoutLeaderChangesFailSoon(t *testing.T) {
	withGroup(t, func(t *testing.T, g *rafttest.Group) {
		g.Partition([]raft.PeerID{"n1"}, []raft.PeerID{"n2"}, []raft.PeerID{"n3"})
		time.Sleep(time.Minute)
		for _, request := range changes {
			if request == "POST /snapshot" {
				continue // it needs no leader
			}
			begin := time.Now()
			r := send(t, g.Node("n1"), request, nil, anybody)
			require.LessOrEqual(t, time.Since(begin), 6*time.Second)
			require.Equal(t, 503, r.Code, "%s: %s", request, r.Body)
			require.Equal(t, "no", r.body["changed"])
			require.Equal(t, "1", r.Header().Get("Retry-After"))
		}
		require.Equal(t, 200, send(t, g.Node("n1"), "POST /snapshot", nil, anybody).Code)
		require.NotEmpty(t, backup(t, g.Node("n1"), "stale=true"))
	})
}

func backup(t *testing.T, n *node.Node, parameters string) []byte {
	t.Helper()
	out := httptest.NewRecorder()
	r := httptest.NewRequestWithContext(t.Context(), "POST", "/backup?"+parameters, nil)
	admin.Handler(n, anybody).ServeHTTP(out, r)
	require.Equal(t, 200, out.Code, out.Body)
	return out.Body.Bytes()
}

func TestBackupAndRestore(t *testing.T) {
	withGroup(t, func(t *testing.T, g *rafttest.Group) {
		behind := follower(g)
		n := g.Node(behind)
		g.Partition([]raft.PeerID{behind})
		g.Apply([]byte("b"))
		g.Heal()
		saved := backup(t, n, "")
		g.Apply([]byte("c"))

		r := send(t, n, "POST /restore", bytes.NewReader(saved[:len(saved)-1]), anybody)
		require.Equal(t, 400, r.Code, r.Body)
		require.Equal(t, "no", r.body["changed"])

		r = send(t, n, "POST /restore", bytes.NewReader(saved), anybody)
		require.Equal(t, 200, r.Code, r.Body)
		g.SameState()
		require.Equal(t, "ab", g.Machine("n1").(*text).String())
	})
}

// brokenPipe is a client that closes the connection while it receives the body.
type brokenPipe struct{ http.ResponseWriter }

func (brokenPipe) Write([]byte) (int, error) { return 0, io.ErrClosedPipe }

// A backup that was cut off must not look like a complete one.
func TestIncompleteBackupBreaksTheConnection(t *testing.T) {
	withGroup(t, func(t *testing.T, g *rafttest.Group) {
		r := httptest.NewRequestWithContext(t.Context(), "POST", "/backup", nil)
		require.PanicsWithValue(t, http.ErrAbortHandler, func() {
			admin.Handler(g.Node("n1"), anybody).ServeHTTP(brokenPipe{httptest.NewRecorder()}, r)
		})
	})
}

// slowBody is a body that takes its time.
type slowBody struct {
	io.Reader
	delay time.Duration
}

func (s slowBody) Read(p []byte) (int, error) {
	time.Sleep(s.delay)
	return s.Reader.Read(p)
}

func TestChangesOutlastTheTimeLimitsOfTheServer(t *testing.T) {
	withGroup(t, func(t *testing.T, g *rafttest.Group) {
		saved := backup(t, g.Node("n1"), "")
		const limit = time.Second
		server := httptest.NewTestServer(t, admin.Handler(g.Node("n1"), anybody))
		server.Config.ReadTimeout, server.Config.WriteTimeout = limit, limit

		r, err := server.Client().Post("http://n1/restore", "", slowBody{bytes.NewReader(saved), 2 * limit})
		require.NoError(t, err)
		defer r.Body.Close()
		text, err := io.ReadAll(r.Body)
		require.NoError(t, err)
		require.Equal(t, 200, r.StatusCode, string(text))
	})
}
