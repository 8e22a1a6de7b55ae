package client_test

import (
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func (r received) expiry() string { return r.header.Get("Idempotency-Expires") }

// expiredAt refuses a key as a group does whose time is that far ahead of the local clock.
func expiredAt(ahead time.Duration) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		now := time.Now().Add(ahead).UTC().Format(http.TimeFormat)
		answer(422, `{"error":"expired","changed":"maybe"}`, "Idempotency-Expires", now)(w, r)
	}
}

func TestTheFirstKeyHasOneExpiryInAllAttempts(t *testing.T) {
	onNetwork(t, func(t *testing.T, n *network) {
		n.play(unknown, unknown)
		n.succeed("POST", "/")
		seen := n.take()
		require.Len(t, seen, 3)
		require.NotEmpty(t, seen[0].expiry())
		require.Equal(t, seen[0].expiry(), seen[2].expiry())
	})
}

func TestAKeyThatWasBornExpiredIsReplaced(t *testing.T) {
	onNetwork(t, func(t *testing.T, n *network) {
		n.play(expiredAt(2 * time.Hour))
		n.succeed("POST", "/")
		seen := n.take()
		require.Len(t, seen, 2)
		require.NotEqual(t, seen[0].key(), seen[1].key())
		require.Empty(t, seen[1].header.Get("Idempotency-Retry"))
		expires, err := http.ParseTime(seen[1].expiry())
		require.NoError(t, err)
		require.WithinRange(t, expires, time.Now().Add(2*time.Hour), time.Now().Add(2*time.Hour+2*time.Minute))
	})
}

func TestAKeyThatMayHaveRunIsNotReplaced(t *testing.T) {
	// The key expires while the route runs, which may have applied commands by then.
	outlasts := func(w http.ResponseWriter, r *http.Request) {
		time.Sleep(8 * time.Second)
		expiredAt(30*time.Minute-4*time.Second)(w, r)
	}
	for name, script := range map[string][]http.HandlerFunc{
		"after a lost answer":   {unknown, expiredAt(2 * time.Hour)},
		"outlasted":             {outlasts},
		"replaced once already": {expiredAt(2 * time.Hour), expiredAt(4 * time.Hour)},
	} {
		onNetwork(t, func(t *testing.T, n *network) {
			n.play(script...)
			status, _ := n.do(t.Context(), "POST", "/", nil)
			require.Equal(t, 422, status, name)
			require.Len(t, n.take(), len(script), name)
		})
	}
}
