package client_test

import (
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"
)

func (r received) expiry() string { return r.header.Get("Idempotency-Expires") }

// keysFull answers as a group does whose table of keys is full.
func keysFull(changed string) http.HandlerFunc {
	return answer(503, `{"error":"full","changed":"`+changed+`"}`, "Raft-Keys-Full", "true", "Retry-After", "1")
}

func TestAFirstKeyNeverGetsAnExpiry(t *testing.T) {
	for name, script := range map[string][]http.HandlerFunc{
		"lost answers":               {unknown, unknown},
		"full after a lost answer":   {unknown, keysFull("no")},
		"full after another command": {keysFull("maybe")},
		"another refusal":            {answer(503, `{"error":"no leader","changed":"no"}`, "Retry-After", "1")},
	} {
		onNetwork(t, func(t *testing.T, n *network) {
			n.play(script...)
			n.succeed("POST", "/")
			seen := n.take()
			require.Len(t, seen, len(script)+1, name)
			for _, attempt := range seen {
				require.Equal(t, seen[0].key(), attempt.key(), name)
				require.Empty(t, attempt.expiry(), name)
			}
		})
	}
}

func TestAFirstKeyWithoutRoomIsReplacedOnce(t *testing.T) {
	onNetwork(t, func(t *testing.T, n *network) {
		n.play(keysFull("no"), keysFull("no"))
		n.succeed("POST", "/")
		seen := n.take()
		require.Len(t, seen, 3)
		require.NotEqual(t, seen[0].key(), seen[1].key())
		require.NotEmpty(t, seen[1].expiry())
		require.Equal(t, []string{seen[1].key(), seen[1].expiry()}, []string{seen[2].key(), seen[2].expiry()})
	})
}
