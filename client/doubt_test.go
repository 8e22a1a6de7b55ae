package client_test

import (
	"context"
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/client"
)

func TestFailureAfterARedirectReportsAnUnknownOutcome(t *testing.T) {
	onNetwork(t, func(t *testing.T, n *network) {
		n.transport.RetryFor = -1
		to := func(status int) http.HandlerFunc { return answer(status, "", "Location", "/next") }
		for name, script := range map[string][]http.HandlerFunc{
			"a death":            {to(303), dieInTheBody},
			"a refusal":          {to(302), unchanged},
			"a proxy's limit":    {to(303), answer(429, "")},
			"the read's error":   {to(303), answer(404, `{"error":"no such payment"}`)},
			"two redirects":      {to(303), to(307), dieInTheBody},
			"the repeated write": {to(307), unchanged},
		} {
			for _, header := range [][]string{nil, {"Idempotency-Key", ""}} {
				n.play(script...)
				_, err := n.do(t.Context(), "POST", "/", nil, header...)
				require.ErrorContains(t, err, "may have been applied", name)
				require.NotErrorIs(t, err, client.ErrNotApplied, name)
			}
		}

		n.play(to(303), dieInTheBody)
		_, err := n.do(t.Context(), "GET", "/", nil)
		require.ErrorIs(t, err, client.ErrNotApplied)

		n.transport.RetryFor = time.Minute
		n.play(to(303), answer(502, ""))
		n.succeed("POST", "/", "Idempotency-Key", "")
	})
}

func TestTheCallersOwnKeyMayHaveBeenUsedBefore(t *testing.T) {
	onNetwork(t, func(t *testing.T, n *network) {
		n.transport.RetryFor = time.Second
		requireDoubt := func(ctx context.Context) {
			t.Helper()
			_, err := n.do(ctx, "POST", "/", nil, "Idempotency-Key", "order-1")
			require.ErrorContains(t, err, "keep the key")
			require.NotErrorIs(t, err, client.ErrNotApplied)
		}
		n.refuse(1e6)
		requireDoubt(t.Context())
		_, err := n.do(t.Context(), "POST", "/", nil, "Idempotency-Key", "")
		require.ErrorIs(t, err, client.ErrNotApplied)

		n.refuse(0)
		n.play(answer(400, "no JSON"))
		status, err := n.do(t.Context(), "POST", "/", nil, "Idempotency-Key", "order-1")
		require.Equal(t, 400, status, err)
		require.False(t, n.take()[0].isRetry(), "a route that ignores keys would refuse the first call")

		n.set(unchanged, "n1", "n2", "n3")
		requireDoubt(t.Context())

		ended, cancel := context.WithCancel(t.Context())
		cancel()
		requireDoubt(ended)

		n.client = &http.Client{Transport: client.New()}
		requireDoubt(t.Context())
	})
}

func TestLaterRefusalDoesNotHideAnUnknownOutcome(t *testing.T) {
	onNetwork(t, func(t *testing.T, n *network) {
		for _, c := range []struct {
			status   int
			body     string
			returned bool
		}{
			{429, "", false},
			{429, `{"error":"slow down"}`, false},
			{401, `{"error":"the token has expired"}`, false},
			{404, "<html>", false},
			{500, `{"message":"no upstream"}`, false},
			{409, `{"error":"taken"}`, true},
			{422, `{"error":"expired","changed":"maybe"}`, true},
			{500, `{"error":"lost","changed":"yes"}`, true},
		} {
			n.play(answer(502, ""), answer(c.status, c.body))
			status, err := n.do(t.Context(), "POST", "/", nil)
			if c.returned {
				require.Equal(t, c.status, status, err)
			} else {
				require.ErrorContains(t, err, "may have been applied", c)
				require.NotErrorIs(t, err, client.ErrNotApplied, c)
			}

			// Nothing is hidden if the first attempt has changed nothing, or is a read.
			for method, first := range map[string]http.HandlerFunc{"POST": unchanged, "GET": answer(502, "")} {
				n.play(first, answer(c.status, c.body))
				status, err = n.do(t.Context(), method, "/", nil)
				require.Equal(t, c.status, status, err)
			}
		}
	})
}

// An errgroup ends its context with the error of the first request that fails.
func TestErrNotAppliedOfAnotherRequestIsNotPassedOn(t *testing.T) {
	onNetwork(t, func(t *testing.T, n *network) {
		ctx, cancel := context.WithTimeoutCause(t.Context(), time.Second, client.ErrNotApplied)
		defer cancel()
		n.play(hang)
		_, err := n.do(ctx, "POST", "/", nil)
		require.ErrorContains(t, err, "may have been applied")
		require.NotErrorIs(t, err, client.ErrNotApplied)
	})
}
