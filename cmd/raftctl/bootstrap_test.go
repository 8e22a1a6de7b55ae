package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/admin"
	"github.com/jraft-go/jraft/autopilot"
	"github.com/jraft-go/jraft/cmd/raftctl/internal/cli"
	"github.com/jraft-go/jraft/internal/operate/remote"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// launchPilot starts a machine that waits for an order to found a group of two, and returns
// its URL.
func launchPilot(t *testing.T, network *transport.Network, id raft.PeerID) string {
	p, err := autopilot.Launch(t.Context(), node.Options{
		ID: id, Dir: t.TempDir(), StateMachine: &text{}, Transport: network.Transport(peerOf(id).Addr),
		ElectionTimeout: 200 * time.Millisecond, Bootstrap: node.BootstrapNever,
		Logger: slog.New(slog.DiscardHandler),
	}, autopilot.Options{Seeds: []string{"n1:7000"}, Expect: 2, Admit: autopilot.AdmitAll})
	require.NoError(t, err)
	everybody := admin.WithAuthorize(func(*http.Request) error { return nil })
	server := httptest.NewServer(admin.PilotHandler(p, everybody))
	t.Cleanup(func() {
		server.Close()
		_ = p.Stop(context.Background())
	})
	return server.URL
}

func awaitMembers(t *testing.T, want string) {
	t.Helper()
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		var out strings.Builder
		run(t.Context(), []string{"members"}, &out, &out)
		require.Contains(c, out.String(), want)
	}, time.Minute, 20*time.Millisecond)
}

func TestBootstrap(t *testing.T) {
	slow.Test(t)
	network := transport.NewNetwork(1)
	first := launchPilot(t, network, "n1")
	t.Setenv(remote.AddrVariable, first)
	awaitMembers(t, "autopilot of n1: no seed knows of a group")
	require.Contains(t, ctl(t, cli.ExitFailed, "members", "--check"),
		"no machine that answers is a member")
	require.Contains(t, ctl(t, cli.ExitFailed, "transfer"), "the member does not run yet")
	require.Regexp(t, `(?s)there is no group yet.*machines that are missing`,
		ctl(t, cli.ExitUnknown, "bootstrap", "--timeout=1s"))

	second := launchPilot(t, network, "n2")
	t.Setenv(remote.AddrVariable, second+","+first)
	awaitMembers(t, "autopilot of n2: no seed knows of a group")
	broken := serve(t, func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(502) })
	require.Contains(t, ctl(t, cli.ExitFailed, "bootstrap", "--addr", first+","+broken),
		"may have a group")
	require.Equal(t, "done. Members: n1 (voter), n2 (voter)\n", ctl(t, 0, "bootstrap"))
	awaitMembers(t, "the group has 2 voters and should have 3")
	require.Contains(t, ctl(t, 0, "bootstrap"), "nothing to do: the group exists")
}

func TestBootstrapWaitsThroughEachPhaseOfAStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		serveInMemory(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			switch age := time.Since(began); {
			case age < 4*time.Second:
				http.Error(w, remote.NotRunningYet, http.StatusServiceUnavailable)
			case r.Method == http.MethodGet:
				fmt.Fprintf(w, `{"id": "n1", "role": "learner", "starting": true, "seeking": %t}`, age > 6*time.Second)
			default:
				fmt.Fprint(w, leaderStatus)
			}
		}))
		open := cli.Dial
		cli.Dial = func(ctx context.Context, network, addr string) (net.Conn, error) {
			if time.Since(began) < 2*time.Second {
				return nil, &net.OpError{Op: "dial", Err: errors.New("connection refused")}
			}
			return open(ctx, network, addr)
		}
		require.Contains(t, ctl(t, 0, "bootstrap", "-a", "n1"), "done. Members: n1")
	})
}
