package client_test

import (
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/client"
)

func TestAReadDoesNotPassForARedirectedWrite(t *testing.T) {
	onNetwork(t, func(t *testing.T, n *network) {
		for _, c := range []struct {
			method            string
			status            int
			to, applied, body string
			// doFails is for the Transport alone, and callFails for Call on any transport.
			doFails, callFails bool
		}{
			{"PUT", 301, "http://gw/jobs", "", "1", true, true},
			{"POST", 302, "http://gw/jobs", "", "1", true, true},
			{"POST", 301, "/jobs/", "", "1", true, true},
			{"POST", 302, "http://id/login", "", "1", false, true},
			{"POST", 303, "/login", "", "<html>", false, true},
			{"PUT", 302, "/v2/jobs", "", "1", false, true},
			{"POST", 302, "/jobs", "", "1", false, false},
			{"PUT", 303, "/jobs/1", "", "1", false, false},
			{"PUT", 301, "/jobs/1", "true", "<html>", false, false},
			{"PUT", 308, "http://gw/jobs", "", "1", false, false},
			{"GET", 301, "http://gw/jobs", "", "1", false, false},
		} {
			script := []http.HandlerFunc{answer(c.status, "", "Location", c.to, "Raft-Applied", c.applied), answer(200, c.body)}
			n.play(script...)
			_, err := n.do(t.Context(), c.method, "/jobs", nil)
			require.Equal(t, c.doFails, err != nil, "%+v: %v", c, err)

			for _, caller := range []*http.Client{n.client, {Transport: n.transport.Base}} {
				n.play(script...)
				_, err = client.Call[struct{}](t.Context(), caller, c.method, "http://n1/jobs", 1)
				require.Equal(t, c.callFails, err != nil, "%+v: %v", c, err)
				require.NotErrorIs(t, err, client.ErrNotApplied)
			}
		}
		n.play(answer(301, "", "Location", "/b"))
		n.succeed("POST", "http://elsewhere/a")
	})
}
