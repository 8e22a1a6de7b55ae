package client_test

import (
	"errors"
	"math"
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/client"
)

func TestCallSendsAndDecodesJSON(t *testing.T) {
	onNetwork(t, func(t *testing.T, n *network) {
		n.play(die, answer(201, "7"), answer(204, ""))
		got, err := client.Call[int](t.Context(), n.client, "POST", "/", "job")
		require.NoError(t, err)
		require.Equal(t, 7, got)
		retry := n.take()[1]
		require.Equal(t, `"job"`, retry.body)
		require.Equal(t, "application/json", retry.header.Get("Content-Type"))

		_, err = client.Call[int](t.Context(), n.client, "DELETE", "/", nil)
		require.NoError(t, err)
		require.Zero(t, n.take()[0].length)

		// These responses are no JSON.
		_, err = client.Call[struct{}](t.Context(), n.client, "POST", "/", nil)
		require.NoError(t, err)
		_, err = client.Call[int](t.Context(), n.client, "POST", "/", nil)
		require.ErrorContains(t, err, "has succeeded")
	})
}

func TestCallSaysWhetherAWriteMayHaveBeenApplied(t *testing.T) {
	onNetwork(t, func(t *testing.T, n *network) {
		const full = `{"error":"full","changed":"no","next":"wait"}`
		for body, want := range map[string]client.StatusError{
			`{"error":"taken"}`: {Status: 409, Text: "taken"},
			"no such page\n":    {Status: 404, Text: "no such page"},
			full:                {Status: 507, Text: "full", Changed: "no", Next: "wait"},
		} {
			n.play(answer(want.Status, body))
			_, err := client.Call[int](t.Context(), n.client, "POST", "/", nil)
			require.Equal(t, &want, err)
			require.Equal(t, body == full, errors.Is(err, client.ErrNotApplied))
		}
		_, err := client.Call[int](t.Context(), n.client, "POST", "/", math.NaN())
		require.ErrorIs(t, err, client.ErrNotApplied)

		for _, c := range []*http.Client{n.client, {Transport: n.transport.Base}} {
			n.play(answer(303, "", "Location", "/result"), answer(507, full))
			_, err = client.Call[int](t.Context(), c, "POST", "http://n1/", nil)
			require.ErrorContains(t, err, "may have been applied")
			require.NotErrorIs(t, err, client.ErrNotApplied)
		}
	})
}
