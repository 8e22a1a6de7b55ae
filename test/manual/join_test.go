package manual

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/admin"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

// This file has the code with which a member joins in docs/library/MEMBERSHIP.md.

// join returns once this member is a voter.
func join(ctx context.Context, transport http.RoundTripper, adminURL, password string, self raft.Peer) error {
	// readme:begin
	c := &admin.Client{Addrs: []string{adminURL}, Password: password, Transport: transport}
	return c.ChangePeers(ctx, node.Add(self))
	// readme:end
}

// adminTransport returns a transport whose requests reach the admin API of n.
func adminTransport(n *node.Node) http.RoundTripper {
	api := http.StripPrefix("/raft", admin.Handler(n, admin.WithAuthorize(func(r *http.Request) error {
		if strings.TrimPrefix(r.Header.Get("Authorization"), "Bearer ") != "secret" {
			return admin.ErrPassword
		}
		return nil
	})))
	return handlerTransport{api}
}

type handlerTransport struct{ http.Handler }

func (h handlerTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	received := httptest.NewRequestWithContext(r.Context(), r.Method, r.URL.String(), r.Body)
	received.Header = r.Header
	h.ServeHTTP(w, received)
	return w.Result(), nil
}

func TestJoin(t *testing.T) {
	const adminURL = "https://n1:8080/raft"
	onGroup(t, 1, func(g *group) {
		g.increment()
		web := adminTransport(g.nodes["n1"])
		require.ErrorIs(g, join(g.ctx, web, adminURL, "wrong", peer(2)), admin.ErrPassword)

		// Both ask before they run, so that one of them meets the other's change.
		var joiners sync.WaitGroup
		for _, self := range []raft.Peer{peer(2), peer(3)} {
			joiners.Go(func() { assert.NoError(g, join(g.ctx, web, adminURL, "secret", self)) })
		}
		time.Sleep(time.Second / 2)
		g.peers = nil
		g.start(g.options(peer(2)))
		g.start(g.options(peer(3)))
		joiners.Wait()
		require.Len(g, g.nodes["n1"].Status().Configuration.Voters, 3)
		require.EqualValues(g, 1, g.count("n3"))

		_, err := g.nodes["n1"].ChangePeers(g.ctx, node.SetPriority("n2", 5))
		require.NoError(g, err)
		require.NoError(g, join(g.ctx, web, adminURL, "secret", peer(2)), "a member may ask again")
	})
}
