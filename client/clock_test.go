package client_test

import (
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/client"
)

func (r received) expiry() string { return r.header.Get("Idempotency-Expires") }

func TestTheFirstKeyHasAnExpiryAlthoughMembersAreDown(t *testing.T) {
	for _, refusals := range []int{0, 2, 6} {
		onNetwork(t, func(t *testing.T, n *network) {
			n.refuse(refusals)
			n.play(unknown, unknown)
			n.succeed("POST", "/")
			seen := n.take()
			require.Len(t, seen, 3)
			require.NotEmpty(t, seen[0].expiry())
			require.Equal(t, seen[0].expiry(), seen[2].expiry())
		})
	}
}

func TestAKeyThatWasSentWithoutAnExpiryNeverGetsOne(t *testing.T) {
	onNetwork(t, func(t *testing.T, n *network) {
		n.set(func(w http.ResponseWriter, r *http.Request) {
			switch {
			case r.Method == "GET":
				hang(w, r)
			case r.Header.Get("Idempotency-Retry") == "":
				unknown(w, r)
			}
		}, "n1", "n2", "n3")
		begun := time.Now()
		n.succeed("POST", "/")
		seen := n.take()
		require.Len(t, seen, 2)
		require.Equal(t, 2*time.Second, seen[0].at.Sub(begun))
		require.Empty(t, seen[0].expiry())
		require.Empty(t, seen[1].expiry())
	})
}

func TestOnlyTheFirstKeyAsksForTheTime(t *testing.T) {
	withoutDate := func(w http.ResponseWriter, _ *http.Request) { w.Header()["Date"] = nil }
	for _, handler := range []http.HandlerFunc{nil, withoutDate} {
		onNetwork(t, func(t *testing.T, n *network) {
			sole := client.New("http://n1")
			sole.Base, n.client.Transport = n.transport.Base, sole
			n.set(handler, "n1")
			n.succeed("GET", "/")
			require.Zero(t, n.probes)
			n.succeed("POST", "/")
			n.succeed("POST", "/")
			require.Equal(t, 1, n.probes)
		})
	}
}
