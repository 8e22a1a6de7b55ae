package cluster

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/admin"
	"github.com/jraft-go/jraft/internal/operate/adminjson"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

// desk is an operator with the admin port of one process.
type desk struct {
	*rig
	handler http.Handler
}

// deskAt mounts the handlers of all processes. Only that of id allows changes.
func (r *rig) deskAt(id raft.PeerID) desk {
	for _, c := range r.up {
		admin.ClusterHandler(c)
	}
	everybody := admin.WithAuthorize(func(*http.Request) error { return nil })
	return desk{r, admin.ClusterHandler(r.up[id], everybody)}
}

// send requires the status of a request such as "GET /cluster", and returns the response.
func (d desk) send(code int, request string) string {
	d.t.Helper()
	method, url, _ := strings.Cut(request, " ")
	w := httptest.NewRecorder()
	d.handler.ServeHTTP(w, httptest.NewRequestWithContext(d.minute(), method, url, nil))
	require.Equal(d.t, code, w.Code, "%s: %s", request, w.Body)
	return w.Body.String()
}

func answerTo[T any](d desk, request string) (answer T) {
	d.t.Helper()
	require.NoError(d.t, json.Unmarshal([]byte(d.send(http.StatusOK, request)), &answer))
	return answer
}

func (r *rig) verdictAt(id raft.PeerID) Health {
	h, err := r.up[id].Health(r.minute())
	require.NoError(r.t, err)
	return h
}

func findingKinds(list []node.HostFinding) (kinds []string) {
	for _, f := range list {
		kinds = append(kinds, string(f.Member)+":"+f.Kind)
	}
	return slices.Compact(slices.Sorted(slices.Values(kinds)))
}

func TestHealthReportReflectsFailuresImmediately(t *testing.T) {
	slow.Test(t)
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, 3)
		for _, name := range []string{"a", "b"} {
			require.NoError(t, r.up["n1"].Create(r.minute(), name))
		}
		asleep := func() bool { return r.up["n1"].host.Status().Sleeping == 2 }
		r.eventually("all is well", func() bool { return r.verdictAt("n1").OK() && asleep() })
		h := r.verdictAt("n2")
		require.True(t, h.OK() && asleep(), "a verdict wakes no group: %v", h)
		require.Equal(t, []int{1, 3, 2}, []int{h.Spare, h.Processes["up"], h.Groups["ok"]})

		// No leader has noticed yet.
		r.kill("n3")
		h = r.verdictAt("n1")
		require.Contains(t, findingKinds(h.Problems), "n3:silent")
		require.Equal(t, []int{0, 1, 0}, []int{h.Spare, h.Processes["silent"], h.Groups["ok"]})
		r.eventually("both groups are degraded", func() bool {
			return r.verdictAt("n1").Groups["degraded"] == 2
		})

		r.kill("n2")
		h = r.verdictAt("n1")
		require.False(t, h.Quorum)
		require.Equal(t, 2, h.Groups["unavailable"])
		require.Contains(t, h.Problems[0].Text, "the directory has no quorum")

		r.start("n2")
		r.start("n3")
		require.False(t, r.verdictAt("n1").OK(), "they have not caught up yet")
		r.eventually("all is well again", func() bool { return r.verdictAt("n3").OK() })
	})
}

func TestOperatingWithoutTheDirectorysQuorum(t *testing.T) {
	slow.Test(t)
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, 3)
		require.NoError(t, r.up["n1"].Create(r.minute(), "a"))
		r.eventually("all is well", func() bool { return r.verdictAt("n1").OK() })
		d := r.deskAt("n1")
		for _, id := range []raft.PeerID{"n2", "n3"} {
			require.NoError(t, r.up[id].pilot.Stop(r.minute()))
		}

		v := answerTo[adminjson.Cluster](d, "GET /cluster")
		require.False(t, v.Health.OK || v.Directory.Quorum)
		require.Equal(t, 1, v.Health.Groups["ok"])
		require.Equal(t, "the directory has no quorum", v.Repair.Waiting)
		d.send(http.StatusOK, "GET /readyz")
		g := answerTo[adminjson.ClusterGroup](d, "GET /cluster/group?name=a")
		d.send(http.StatusOK, "POST /~n2/backup?group="+string(g.Group))
		d.send(http.StatusServiceUnavailable, "GET /cluster/group?name=b") // it may exist
		require.Contains(t, d.send(http.StatusServiceUnavailable, "POST /cluster/create?name=b"),
			`"changed": "no"`)
	})
}

func TestAdminRoutes(t *testing.T) {
	slow.Test(t)
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, 3)
		d := r.deskAt("n1")
		for i := range 3 {
			d.send(http.StatusOK, fmt.Sprint("POST /cluster/create?name=t", i))
		}
		d.send(http.StatusOK, "POST /cluster/delete?name=t1")
		page := answerTo[adminjson.ClusterGroups](d, "GET /cluster/groups?limit=1")
		require.Equal(t, []any{2, "t0"}, []any{page.Total, page.Next})
		page = answerTo[adminjson.ClusterGroups](d, "GET /cluster/groups?limit=1&after=t0")
		require.Equal(t, []string{"t2", ""}, []string{page.Groups[0].Name, page.Next})
		group := "?group=" + string(page.Groups[0].Group)
		require.EqualValues(t, "n2", answerTo[adminjson.Status](d, "GET /~n2/status"+group).ID)
		require.EqualValues(t, "n3", answerTo[adminjson.Status](d, "GET /~n3/directory/status").ID)

		for _, request := range []string{
			"POST /cluster/create?name=a/b", "POST /cluster/create", "POST /cluster/delete?name=a&name=b",
			"POST /cluster/drain?id=n1&retire=yes", "POST /cluster/adopt", "GET /cluster/groups?state=x",
		} {
			d.send(http.StatusBadRequest, request)
		}
		for _, request := range []string{
			"GET /cluster/group?name=t1", "POST /cluster/drain?id=n9", "GET /~n9/status", "GET /~/status",
		} {
			d.send(http.StatusNotFound, request)
		}
		for _, request := range []string{
			"POST /backup", "POST /~n2/restore", "POST /directory/restore", "GET /placement",
			"POST /~n2/placement/delete", "POST /~n2/members" + group + "&demote=n3",
			"POST /cluster/adopt?group=none",
		} {
			d.send(http.StatusConflict, request)
		}

		d.send(http.StatusOK, "POST /cluster/pause")
		require.Contains(t, findingKinds(r.verdictAt("n3").Warnings), ":paused")
		d.send(http.StatusOK, "POST /~n2/members"+group+"&demote=n3")
		require.Contains(t, findingKinds(r.verdictAt("n3").Problems), ":few-voters")
		d.send(http.StatusOK, "POST /cluster/drain?id=n3&retire=true")
		d.send(http.StatusConflict, "POST /cluster/undrain?id=n3")

		r.kill("n3")
		time.Sleep(10 * time.Second)
		require.Contains(t, d.send(http.StatusServiceUnavailable, "POST /~n3/snapshot"+group),
			"n1 has no answer from n3")
	})
}

func TestTheProcessThatIsAskedAuthorizes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, 3)
		r.deskAt("n2")
		d := desk{r, admin.ClusterHandler(r.up["n1"])}
		d.send(http.StatusOK, "GET /~n2/status")
		for _, path := range []string{"/cluster/pause", "/~n2/snapshot", "/~n1/directory/transfer"} {
			d.send(http.StatusForbidden, "POST "+path)
		}

		var asked []string
		d.handler = admin.ClusterHandler(r.up["n1"], admin.WithAuthorize(func(r *http.Request) error {
			asked = append(asked, r.URL.Path)
			return errors.New("no")
		}))
		d.send(http.StatusOK, "GET /healthz")
		for _, path := range []string{"/", "/cluster", "/~n2/groups", "/~n2/directory/members"} {
			d.send(http.StatusForbidden, "GET "+path)
		}
		require.Equal(t, []string{"/", "/cluster", "/groups", "/members"}, asked)
	})
}

func TestBothSidesOfAPartitionReportHealthInTime(t *testing.T) {
	slow.Test(t)
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, 3)
		require.NoError(t, r.up["n1"].Create(r.minute(), "a"))
		r.eventually("all is well", func() bool { return r.verdictAt("n1").OK() })
		r.net.Partition([]string{rigAddr("n1")})
		begin := time.Now()
		alone := r.verdictAt("n1")
		require.LessOrEqual(t, time.Since(begin), 5*time.Second)
		require.Equal(t, []any{false, 1}, []any{alone.Quorum, alone.Groups["unavailable"]})
		r.eventually("the majority misses only n1", func() bool {
			h := r.verdictAt("n2")
			return h.Quorum && h.Groups["degraded"] == 1 &&
				slices.Equal(findingKinds(h.Problems), []string{"n1:silent"})
		})
	})
}
