package main

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/rafttest"
	"github.com/jraft-go/jraft/typed"
)

// request sends an HTTP request to the routes of a member.
func request(g *rafttest.Group, member raft.PeerID, method, path, body string) *httptest.ResponseRecorder {
	mux, w := http.NewServeMux(), httptest.NewRecorder()
	routes(g.Node(member), mux)
	mux.ServeHTTP(w, httptest.NewRequest(method, path, strings.NewReader(body)))
	return w
}

func TestSerialNumbersAndAddressesAreUnique(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := rafttest.New(t, 3, app.NewMachine, rafttest.WithStrictChecks())
		for _, step := range []struct {
			method, path, body string
			status             int
			answer             string
		}{
			{"POST", "/devices", `{"serial": "A", "mac": "01", "tags": ["lab"]}`, 200, `"id":1`},
			{"POST", "/devices", `{"serial": "A"}`, 409, `unique index \"serial\"`},
			{"POST", "/devices", `{"serial": "B", "mac": "01"}`, 409, `unique index \"mac\"`},
			{"POST", "/devices", `{"serial": "B"}`, 200, `"id":2`},
			{"POST", "/devices", `{"serial": "C"}`, 200, `"id":3`},
			{"GET", "/tags/lab/devices", "", 200, `"serial":"A"`},
			{"PUT", "/devices/1", `{"serial": "D"}`, 200, `"id":1`},
			{"GET", "/tags/lab/devices", "", 200, `{"items":[]}`},
			{"GET", "/serials/A", "", 404, "no such device"},
			{"PUT", "/devices/2", `{"serial": "A", "mac": "01"}`, 200, `"id":2`},
			{"GET", "/serials/A", "", 200, `"id":2`},
			{"DELETE", "/devices/2", "", 200, `"id":2`},
			{"POST", "/devices", `{"serial": "A"}`, 200, `"id":4`},
			{"GET", "/owners/ann/devices?cursor=damaged", "", 400, "the cursor is damaged"},
		} {
			w := request(g, "n2", step.method, step.path, step.body)
			require.Equal(t, step.status, w.Code, "%v: %s", step, w.Body)
			require.Contains(t, w.Body.String(), step.answer)
		}
		g.SameState()
	})
}

func TestListingContinuesOnAnotherMemberAfterARestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := rafttest.New(t, 3, app.NewMachine)
		for i := range pageSize + 1 {
			g.Apply(register.Encode(Device{Serial: fmt.Sprint(i), Owner: "ann"}))
		}
		var first, second typed.Page[Device]
		require.NoError(t, json.NewDecoder(request(g, "n1", "GET", "/owners/ann/devices", "").Body).Decode(&first))
		require.Len(t, first.Items, pageSize)

		g.Apply(remove.Encode(first.Items[pageSize-1].ID))
		g.Restart("n2")

		w := request(g, "n2", "GET", "/owners/ann/devices?cursor="+string(first.Next), "")
		require.NoError(t, json.NewDecoder(w.Body).Decode(&second))
		require.Len(t, second.Items, 1)
		require.Equal(t, "0", second.Items[0].Serial)
		require.Empty(t, second.Next)
	})
}

func TestReleaseIsCompatible(t *testing.T) { rafttest.Schema(t, app, "testdata/schema.txt") }
