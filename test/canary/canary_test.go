package canary

import (
	"crypto/rand"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/launch"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/rafttest"
)

var allEdits = flag.Bool("all-edits", false, "try every edit, with and without earlier snapshots")

// recorder keeps the errors of a test.
type recorder struct {
	testing.TB
	text string
}

func (r *recorder) Error(args ...any) { r.text += fmt.Sprint(args...) }

func TestSchemaNamesEachEdit(t *testing.T) {
	for _, e := range edits {
		file, said := filepath.Join(t.TempDir(), "schema.txt"), &recorder{TB: t}
		rafttest.Schema(&recorder{TB: t}, firstRelease(), file)
		rafttest.Schema(said, e.release(), file)
		require.Contains(t, said.text, e.named, e.name)
		require.Equal(t, e.named == "", said.text == "", e.name)
	}
}

func TestLongCanary(t *testing.T) {
	if os.Getenv("JRAFT_LONG") != "1" {
		t.Skip("runs real processes: set JRAFT_LONG=1")
	}
	launch.NeedSignals(t)
	for _, e := range edits {
		for _, shape := range []string{"group", "cluster"} {
			for _, data := range []string{"log", "snapshot"} {
				if *allEdits || (e.always == shape && data == "log") {
					t.Run(e.name+"/"+shape+"/"+data, func(t *testing.T) {
						t.Parallel()
						newSite(t, e, shape == "cluster").play(data == "snapshot")
					})
				}
			}
		}
	}
}

// The processes.
const (
	steady = iota
	lagging
	canary
)

// site is three processes, with one group or with several.
type site struct {
	t       *testing.T
	edit    edit
	tenants bool

	seeds, ports, dirs []string
	processes          [3]*launch.Process // nil: it is stopped
	edited             bool               // the canary runs the edit
	groups             []*group
}

type group struct {
	name    string
	visits  int64 // that were acknowledged
	refused bool  // by the canary, which can't read its data
}

func newSite(t *testing.T, e edit, tenants bool) *site {
	return &site{t: t, edit: e, tenants: tenants, seeds: launch.Addrs(t, 3),
		ports: launch.Addrs(t, 3), dirs: []string{t.TempDir(), t.TempDir(), t.TempDir()}}
}

// play is the whole story. If saved, the canary finds a snapshot, and no order in the log after it.
func (s *site) play(saved bool) {
	for p := range s.processes {
		s.start(p, "none")
	}
	if s.tenants {
		s.must(steady, "/raft/directory/bootstrap", "", nil)
	} else {
		s.must(steady, "/raft/bootstrap", "", nil)
	}
	first := s.found("first")
	s.work(first)
	if saved {
		s.save(first)
	}

	s.stop(canary)
	s.edited = true
	s.start(canary, s.edit.name)
	s.awaitCanary(first)
	if first.refused {
		may := map[bool]int{true: withSnapshot, false: withLog}[saved]
		require.Contains(s.t, []int{may, anyData}, s.edit.refuses, "the canary has refused its data")
	}
	if s.tenants && s.edit.refuses != anyData {
		s.found("young") // whose canary has nothing to read
	}
	s.each(func(g *group) {
		s.lead(g, steady)
		s.work(g)
		s.save(g)
		s.compare(g)
		s.lead(g, canary)
		s.work(g)
	})
	if !first.refused {
		s.stop(lagging)
		s.each(func(g *group) {
			s.lead(g, canary)
			s.work(g)
			s.save(g)
		})
		s.start(lagging, "none")
		s.each(s.work)
		s.each(s.compare)
	}

	s.stop(canary)
	s.edited = false
	s.start(canary, "none")
	s.each(func(g *group) {
		g.refused = false
		s.awaitSchemas(g)
		s.lead(g, canary)
		s.work(g)
		s.await("all states are equal", func() error {
			if v := s.comparison(g); len(v.Agreed) < 3 {
				return fmt.Errorf("%+v", v)
			}
			return nil
		})
	})
}

func (s *site) each(do func(*group)) {
	for _, g := range s.groups {
		do(g)
	}
}

func id(p int) string { return fmt.Sprint("n", p+1) }

func (s *site) start(p int, edit string) {
	s.processes[p] = launch.Start(s.t, id(p)+" with the edit "+edit,
		launch.Self([]string{editVariable + "=" + edit}, "--id", id(p), "--dir", s.dirs[p],
			"--addr", s.seeds[p], "--http", s.ports[p], "--seeds", strings.Join(s.seeds, ","),
			"--election-timeout", "400ms", fmt.Sprint("--tenants=", s.tenants)))
}

func (s *site) stop(p int) {
	s.processes[p].Kill()
	s.processes[p] = nil
}

// found waits for a group of three, which it creates in a cluster.
func (s *site) found(name string) *group {
	if s.tenants {
		s.must(canary, "/raft/cluster/create?name="+name, "", nil)
	}
	g := &group{name: name}
	s.groups = append(s.groups, g)
	s.awaitSchemas(g)
	return g
}

// awaitSchemas waits until all members have noted their schemas, as the canary sees it.
func (s *site) awaitSchemas(g *group) {
	s.await("the members know each other's programs", func() error {
		var status memberStatus
		err := s.post(canary, g.path("status"), "", "", &status)
		noted := 0
		for _, n := range status.Noted {
			noted += n
		}
		if err == nil && (noted < 3 || (!s.edited && len(status.Noted) > 1)) {
			err = fmt.Errorf("%+v", status)
		}
		return err
	})
}

// awaitCanary waits until the canary works, or has refused its data.
func (s *site) awaitCanary(g *group) {
	refusal := regexp.MustCompile(`this program (can't read the snapshot|can't apply entry|conflicts with the group)`)
	s.await("the canary works, or refuses", func() error {
		g.refused = refusal.MatchString(s.processes[canary].Log())
		if g.refused {
			return nil
		}
		return s.post(canary, g.path("applied"), "", "", nil)
	})
}

// call is a method with its argument.
type call struct{ method, arg string }

func (g *group) path(method string) string { return "/groups/" + g.name + "/" + method }

// bigPrice overflows 32 bits at once.
const bigPrice = `{"Price":3000000001}`

var zero = regexp.MustCompile(`(^|:)\s*0\b`)

// work calls each process that serves the group.
func (s *site) work(g *group) {
	for p, process := range s.processes {
		edited := p == canary && s.edited
		if process == nil || (edited && g.refused) {
			continue
		}
		require.Equal(s.t, http.StatusOK, s.try(p, g, call{"visit", "{}"}, nil), "%s takes no command", id(p))
		g.visits++
		if !edited || !s.edit.withdraws {
			s.order(p, g)
		}
		var report Report
		if s.try(p, g, call{"report", "{}"}, &report) == http.StatusOK {
			require.Equal(s.t, g.visits, report.Visits)
		} else {
			require.True(s.t, edited, "%s answers no query", id(p))
		}
		var result json.RawMessage
		if edited && s.edit.novel != (call{}) && s.try(p, g, s.edit.novel, &result) == http.StatusOK {
			require.NotRegexp(s.t, zero, string(result), s.edit.novel)
		}
	}
}

func (s *site) order(p int, g *group) {
	status := s.try(p, g, call{"order", bigPrice}, nil)
	if s.edited && s.edit.withdraws {
		return
	}
	require.Equal(s.t, http.StatusOK, status)
	require.Equal(s.t, http.StatusConflict, s.try(p, g, call{"order", `{"Price":0}`}, nil))
}

// try repeats a call with one key until it succeeds, or the application or the gate refuses it.
func (s *site) try(p int, g *group, c call, result any) (status int) {
	key := rand.Text()
	s.await(id(p)+" answers "+c.method, func() error {
		err := s.post(p, g.path(c.method), c.arg, key, result)
		status = statusOf(err)
		if status == http.StatusConflict || status == http.StatusNotImplemented {
			return nil
		}
		return err
	})
	return status
}

func (s *site) lead(g *group, p int) {
	if p == canary && g.refused {
		return
	}
	s.await(id(p)+" leads", func() error {
		var status memberStatus
		if s.post(p, g.path("status"), "", "", &status) == nil && status.Leader == raft.PeerID(id(p)) {
			return nil
		}
		return s.post(steady, g.path("transfer"), id(p), "", nil)
	})
}

// save asks the canary for a snapshot, which it may refuse while it has the edit.
func (s *site) save(g *group) {
	if g.refused {
		return
	}
	s.must(canary, g.path("applied"), "", nil)
	s.await("the canary saves a snapshot", func() error {
		err := s.post(canary, g.path("snapshot"), "", "", nil)
		if s.edited && statusOf(err) == http.StatusNotImplemented {
			return nil
		}
		return err
	})
}

func (s *site) comparison(g *group) (v raft.Verification) {
	s.must(steady, g.path("verify"), "", &v)
	require.Empty(s.t, slices.Concat(v.Diverged, v.Disputed), "the states of %s differ", g.name)
	return v
}

func (s *site) compare(g *group) { s.comparison(g) }

// await waits until try succeeds. Meanwhile only a canary may end.
func (s *site) await(what string, try func() error) {
	s.t.Helper()
	launch.Await(s.t, what, func() error {
		for p, process := range s.processes {
			if process != nil && !(p == canary && s.edited) {
				require.False(s.t, process.Ended(), "%s has ended", id(p))
				require.NotContains(s.t, process.Log(), "this program can't", id(p))
			}
		}
		return try()
	})
}

func (s *site) must(p int, path, body string, result any) {
	s.t.Helper()
	s.await(id(p)+" answers "+path, func() error { return s.post(p, path, body, "", result) })
}

// failure is a response other than 200.
type failure struct {
	status int
	body   string
}

func (f failure) Error() string { return fmt.Sprint(f.status, " ", f.body) }

// statusOf returns 0 if there was no response.
func statusOf(err error) int {
	if err == nil {
		return http.StatusOK
	}
	f, _ := errors.AsType[failure](err)
	return f.status
}

func (s *site) post(p int, path, body, key string, result any) error {
	r, err := http.NewRequest("POST", "http://"+s.ports[p]+path, strings.NewReader(body))
	if err != nil {
		return err
	}
	r.Header.Set("Idempotency-Key", key)
	response, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(r)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	switch {
	case err != nil:
		return err
	case response.StatusCode != http.StatusOK:
		return failure{response.StatusCode, string(text)}
	case result == nil:
		return nil
	}
	return json.Unmarshal(text, result)
}
