package manual

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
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

// readme:begin

// join asks the voter with that admin URL to add this member, and returns once this member is a voter.
func join(ctx context.Context, client *http.Client, adminURL, password string, self raft.Peer) error {
	form := url.Values{"add": {string(self.ID) + "=" + self.Addr}}
	for {
		r, err := http.NewRequestWithContext(ctx, "POST", adminURL+"/members?"+form.Encode(), nil)
		if err != nil {
			return err
		}
		r.Header.Set("Authorization", "Bearer "+password)
		response, err := client.Do(r)
		if err == nil {
			text, _ := io.ReadAll(response.Body)
			response.Body.Close()
			err = fmt.Errorf("join: %s: %s", response.Status, text)
			switch code := response.StatusCode; {
			case code == http.StatusOK:
				return nil
			case code < 500 && code != http.StatusConflict: // 409: another member is joining
				return err
			}
		}
		select {
		case <-time.After(time.Second):
		case <-ctx.Done():
			return err
		}
	}
}

// readme:end

// adminClient returns a client whose requests reach the admin API of n.
func adminClient(n *node.Node) *http.Client {
	api := http.StripPrefix("/raft", admin.Handler(n, admin.WithAuthorize(func(r *http.Request) error {
		if strings.TrimPrefix(r.Header.Get("Authorization"), "Bearer ") != "secret" {
			return admin.ErrPassword
		}
		return nil
	})))
	return &http.Client{Transport: handlerTransport{api}}
}

type handlerTransport struct{ http.Handler }

func (h handlerTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	received := httptest.NewRequestWithContext(r.Context(), r.Method, r.URL.String(), nil)
	received.Header = r.Header
	h.ServeHTTP(w, received)
	return w.Result(), nil
}

func TestJoin(t *testing.T) {
	const adminURL = "https://n1:8080/raft"
	onGroup(t, 1, func(g *group) {
		g.increment()
		client := adminClient(g.nodes["n1"])
		require.ErrorContains(g, join(g.ctx, client, adminURL, "wrong", peer(2)), "401")

		// Both ask before they run, so that one of them meets the other's change.
		var joiners sync.WaitGroup
		for _, self := range []raft.Peer{peer(2), peer(3)} {
			joiners.Go(func() { assert.NoError(g, join(g.ctx, client, adminURL, "secret", self)) })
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
		require.NoError(g, join(g.ctx, client, adminURL, "secret", peer(2)), "a member may ask again")
	})
}
