package client_test

import (
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/client"
)

var mismatched = answer(501, `{"error":"version","changed":"no"}`, "Raft-Mismatch", "true", "Raft-Route", "true")

func TestReadPassesUpgradedProcessesAtOnce(t *testing.T) {
	onNetwork(t, func(t *testing.T, n *network) {
		n.set(mismatched, "n1", "n2")
		begun := time.Now()
		for range 6 {
			n.succeed("GET", "/")
		}
		require.Zero(t, time.Since(begun))
		require.Equal(t, map[string]int{"n1": 2, "n2": 2, "n3": 2}, n.spread("POST"), "no write is repeated, and no member has failed")
	})
}

func TestReadThatNoProcessServesGetsTheRefusal(t *testing.T) {
	for name, third := range map[string]http.HandlerFunc{"all refuse": mismatched, "one is down": unchanged} {
		t.Run(name, func(t *testing.T) {
			onNetwork(t, func(t *testing.T, n *network) {
				n.set(mismatched, "n1", "n2")
				n.set(third, "n3")
				for range 3 {
					status, err := n.do(t.Context(), "GET", "/", nil)
					require.NoError(t, err)
					require.Equal(t, 501, status)
					require.Contains(t, []int{3, 4}, len(n.take()))
				}
			})
		})
	}
}

type senderFunc func(*http.Request) (*http.Response, error)

func (f senderFunc) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }

func TestReadLeavesAnUpgradedProcessBehindABalancer(t *testing.T) {
	// The balancer passes the first connections to upgraded processes.
	for upgraded, want := range map[int32]int{3: 200, 100: 501} {
		var closed atomic.Int32
		transport := client.New("http://balancer")
		transport.Base = senderFunc(func(r *http.Request) (*http.Response, error) {
			if r.Close {
				defer closed.Add(1)
			}
			if closed.Load() < upgraded {
				return &http.Response{StatusCode: 501, Header: http.Header{"Raft-Mismatch": {"true"}}}, nil
			}
			return &http.Response{StatusCode: 200}, nil
		})
		response, err := (&http.Client{Transport: transport}).Get("/")
		require.NoError(t, err)
		require.Equal(t, want, response.StatusCode)
	}
}
