package compat

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	retrying "github.com/jraft-go/jraft/client"
)

// TestLongUpgradeOfKeylessRoutes takes testdata/keyless from the last release to this checkout and back, one process at a time.
// All the while package client writes and loses answers, and commands fail after a change. No write may count twice, and all
// members must have one state.
func TestLongUpgradeOfKeylessRoutes(t *testing.T) {
	long(t)
	old, current := keylessVersions(t)
	t.Run("group", func(t *testing.T) {
		g := startKeyless(t, old, current)
		g.upgradeAndRollBack()
	})
	t.Run("cluster", func(t *testing.T) {
		g := startKeyless(t, old, current, "--many-groups")
		g.adminGroup = "ledger"
		operate(old, []*process{g.members[0].process}, "bootstrap")
		eventually(t, "the group is created", func() error {
			_, err := g.members[0].call("PUT", "/group")
			return err
		})
		g.upgradeAndRollBack()
	})
}

func keylessVersions(t *testing.T) (old, current version) {
	build := func(name string, s source) version {
		return version{name, s.buildTestdata(t, ".", "keyless"), s.build(t, "cmd/raftctl")}
	}
	return build("old", lastRelease.source(t)), build("new", checkout(t))
}

// keyless is three processes of testdata/keyless, and all that their clients have been told.
type keyless struct {
	t        *testing.T
	old, new version
	members  []*member
	// adminGroup names the group to raftctl. It is empty outside a cluster.
	adminGroup string

	// answers maps the name of each write of the load to its error.
	answers      sync.Map
	acknowledged atomic.Int64
	// recovered counts the writes that have succeeded although an answer was lost.
	recovered atomic.Int64
}

func startKeyless(t *testing.T, old, current version, args ...string) *keyless {
	g := &keyless{t: t, old: old, new: current, members: membersOf("", newProcesses(t, 3, args...)...)}
	for _, m := range g.members {
		m.start(old)
	}
	return g
}

func (g *keyless) upgradeAndRollBack() {
	a, b, c := g.members[0], g.members[1], g.members[2]
	endLoad := g.load()
	for _, m := range g.members {
		// The first attempt reaches the old release, and its retries both releases.
		early := g.write(m)
		g.restart(m, g.new)
		g.requireOnce(early)
		for _, leader := range []*member{a, c} {
			g.operate(leader, "transfer", leader.id)
			g.requireOnce(g.write(b))
		}
		g.compareStates()
	}
	g.await("writes whose answer was lost", &g.recovered)
	for _, m := range g.members {
		late := g.write(m)
		g.restart(m, g.old)
		g.requireOnce(late)
		g.compareStates()
	}
	endLoad()
}

// restart is replace under load.
func (g *keyless) restart(m *member, v version) {
	g.replace(m, v)
	g.await("writes", &g.acknowledged)
}

func (g *keyless) replace(m *member, v version) {
	g.t.Logf("%v restarts as %s", m, v.name)
	m.shutDown()
	m.start(v)
	g.ledger(m)
}

// await waits until the load has raised a counter by twenty.
func (g *keyless) await(what string, counter *atomic.Int64) {
	want := counter.Load() + 20
	eventually(g.t, what+" succeed", func() error {
		if counter.Load() < want {
			return fmt.Errorf("%d are missing", want-counter.Load())
		}
		return nil
	})
}

// operate runs the raftctl of the member's version on the service's group.
func (g *keyless) operate(m *member, args ...string) {
	(&member{m.process, g.adminGroup}).operate(m.version, args...)
}

// attempt sends a write once, with its name as its key.
func (g *keyless) attempt(m *member, name string, isRetry bool) error {
	return g.post(m, "/writes/"+name, name, isRetry)
}

// post sends a request once. The key may be empty.
func (g *keyless) post(m *member, path, key string, isRetry bool) error {
	r, err := http.NewRequest("POST", "http://"+m.http+path, strings.NewReader("body")) // net/http must not repeat it
	require.NoError(g.t, err)
	r.GetBody = nil
	r.Header.Set("Idempotency-Key", key)
	r.Header.Set("Idempotency-Expires", time.Now().Add(30*time.Minute).UTC().Format(http.TimeFormat))
	if isRetry {
		r.Header.Set("Idempotency-Retry", "true")
	}
	response, err := web.Do(r)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("%s: %s", response.Status, body)
	}
	return err
}

// write returns the name of a write whose first attempt has succeeded on m.
func (g *keyless) write(m *member) (name string) {
	eventually(g.t, fmt.Sprint("a write succeeds on ", m), func() error {
		name = rand.Text()
		return g.attempt(m, name, false)
	})
	return name
}

// requireOnce retries an applied write on each member, which must answer it without applying it again.
func (g *keyless) requireOnce(name string) {
	g.t.Helper()
	for _, m := range g.members {
		eventually(g.t, fmt.Sprint(m, " answers a retry"), func() error { return g.attempt(m, name, true) })
		require.Equal(g.t, 1, g.ledger(m).Counts[name])
	}
}

type ledger struct {
	Counts  map[string]int
	Indexes map[string]int
	Slips   int
}

func (g *keyless) ledger(m *member) (l ledger) {
	eventually(g.t, fmt.Sprint(m, " serves a read"), func() error {
		text, err := m.call("GET", "/ledger")
		if err != nil {
			return err
		}
		return json.Unmarshal([]byte(text), &l)
	})
	return l
}

func (g *keyless) compareStates() {
	for _, m := range g.members {
		g.operate(m, "verify")
		require.NotContains(g.t, strings.ToLower(m.running.Log()), "diverged", "in the log of %v", m)
	}
}

// lossyLink drops the answer to every fourth write, and remembers those writes by their paths.
type lossyLink struct {
	http.Transport
	writes atomic.Int64
	lost   sync.Map
}

func (l *lossyLink) RoundTrip(r *http.Request) (*http.Response, error) {
	response, err := l.Transport.RoundTrip(r)
	if err != nil || r.Method != "POST" || l.writes.Add(1)%4 != 0 {
		return response, err
	}
	l.lost.Store(r.URL.Path, true)
	return nil, errors.Join(io.ErrUnexpectedEOF, response.Body.Close())
}

// load runs clients until end is called. That compares their answers with the state of each member.
func (g *keyless) load() (end func()) {
	ctx, cancel := context.WithCancel(g.t.Context())
	var running sync.WaitGroup
	g.t.Cleanup(running.Wait)
	// Each member is the only address of one client, because a client with all addresses prefers the leader.
	urls := []string{"http://" + g.members[0].http, "http://" + g.members[1].http, "http://" + g.members[2].http}
	for _, urls := range [][]string{urls, urls, urls[:1], urls[1:2], urls[2:]} {
		link, members := new(lossyLink), retrying.New(urls...)
		members.Base = link
		running.Go(func() {
			defer link.CloseIdleConnections()
			for i := 0; ctx.Err() == nil && !g.t.Failed(); i++ {
				g.writeThrough(ctx, &http.Client{Transport: members}, link)
				if i%8 == 0 {
					_, err := retrying.Call[int](ctx, &http.Client{Transport: members}, "POST", "/slips", nil)
					assert.Error(g.t, err)
				}
				time.Sleep(20 * time.Millisecond)
			}
		})
	}
	return func() {
		cancel()
		running.Wait()
		g.checkAnswers()
		g.compareStates()
	}
}

func (g *keyless) writeThrough(ctx context.Context, c *http.Client, link *lossyLink) {
	name := rand.Text()
	count, err := retrying.Call[int](ctx, c, "POST", "/writes/"+name, nil)
	g.answers.Store(name, err)
	if err != nil {
		return
	}
	assert.Equal(g.t, 1, count, "the result of a write")
	g.acknowledged.Add(1)
	if _, isLost := link.lost.Load("/writes/" + name); isLost {
		g.recovered.Add(1)
	}
}

func (g *keyless) checkAnswers() {
	for _, m := range g.members {
		l := g.ledger(m)
		require.Zero(g.t, l.Slips, "the failed commands that %v has not rolled back", m)
		counts := l.Counts
		for name, count := range counts {
			require.Equal(g.t, 1, count, "the write %s on %v", name, m)
		}
		for name, answer := range g.answers.Range {
			err, _ := answer.(error)
			_, isApplied := counts[name.(string)]
			require.False(g.t, err == nil && !isApplied, "%v lacks the acknowledged write %s", m, name)
			require.False(g.t, errors.Is(err, retrying.ErrNotApplied) && isApplied, "%v has the refused write %s", m, name)
		}
	}
	g.t.Logf("%d writes are acknowledged, %d of them after a lost answer", g.acknowledged.Load(), g.recovered.Load())
}
