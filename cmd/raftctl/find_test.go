package main

import (
	"encoding/pem"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/logtest"
)

// labelled is three members on loopback, which answer over HTTPS with canned statuses. n1 leads.
type labelled struct {
	*testing.T
	ca      string
	servers map[string]*httptest.Server

	mu      sync.Mutex
	labels  map[string]string
	changes answers
	posts   []string // who has carried out a request
}

func newLabelled(t *testing.T) *labelled {
	g := &labelled{T: t, ca: filepath.Join(t.TempDir(), "ca.crt"), changes: answers{},
		servers: map[string]*httptest.Server{}, labels: map[string]string{}}
	for _, id := range []string{"n1", "n2", "n3"} {
		s := httptest.NewUnstartedServer(g.handler(id))
		s.Config.ErrorLog = slog.NewLogLogger(logtest.Logger(t).Handler(), slog.LevelWarn)
		s.StartTLS()
		t.Cleanup(s.Close)
		g.servers[id], g.labels[id] = s, s.URL+"/"
	}
	block := &pem.Block{Type: "CERTIFICATE", Bytes: g.servers["n1"].Certificate().Raw}
	require.NoError(t, os.WriteFile(g.ca, pem.EncodeToMemory(block), 0o600))
	return g
}

func (g *labelled) handler(id string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		g.mu.Lock()
		defer g.mu.Unlock()
		switch _, password, _ := r.BasicAuth(); {
		case password != "secret":
			w.WriteHeader(http.StatusUnauthorized)
		case r.Method == http.MethodGet:
			fmt.Fprint(w, g.status(id))
		case id == "n2":
			w.WriteHeader(http.StatusForbidden)
			fmt.Fprint(w, `{"error": "not allowed for this member", "changed": "no"}`)
		default:
			g.posts = append(g.posts, id)
			fmt.Fprint(w, g.status(id))
		}
	}
}

// status relies on the last of two equal keys in JSON being the one that counts.
func (g *labelled) status(id string) string {
	var members, descriptions []string
	for _, m := range []string{"n1", "n2", "n3"} {
		members = append(members, fmt.Sprintf(`{"id": %q, "addr": "127.0.0.1:1", "role": "voter"}`, m))
		descriptions = append(descriptions,
			fmt.Sprintf(`{"id": %q, "labels": {"admin-url": %q}}`, m, g.labels[m]))
	}
	fields := fmt.Sprintf(memberBase, id)
	if id == "n1" {
		fields += `, "role": "leader", "health": {"ok": true, "leads": true, "can_commit": true}`
	}
	return fmt.Sprintf(`{%s, %s "members": [%s], "descriptions": [%s]}`, fields, g.changes[id],
		strings.Join(members, ","), strings.Join(descriptions, ","))
}

// addr returns the address of a member, with the password.
func (g *labelled) addr(id string) string {
	return strings.Replace(g.servers[id].URL, "://", "://:secret@", 1)
}

// ctl runs a command with the address of n2 and the authority, and returns all that it prints.
func (g *labelled) ctl(code int, args ...string) string {
	g.Helper()
	var out strings.Builder
	args = append(args, "--addr", g.addr("n2"), "--ca", g.ca)
	require.Equal(g, code, run(g.Context(), args, &out, &out), out.String())
	return out.String()
}

func TestOneAddressIsEnough(t *testing.T) {
	g := newLabelled(t)
	out := g.ctl(0, "members", "--check")
	require.Contains(t, out, "the group commits")
	require.NotContains(t, out, "note")

	g.ctl(0, "transfer", "n1")
	require.Equal(t, []string{"n1"}, g.posts, "n2 refuses, so another member is asked")
}

func TestTheAddressOfAReplacedMachineIsNoProblem(t *testing.T) {
	g, gone := newLabelled(t), httptest.NewServer(http.NotFoundHandler())
	defer gone.Close()
	require.Contains(t, g.ctl(0, "members", "--check", "--addr", gone.URL),
		"note: "+gone.URL+" does not answer, but all members do")

	g.servers["n3"].Close()
	require.Contains(t, g.ctl(1, "members", "--check", "--addr", gone.URL), "no answer from "+gone.URL)
	require.Contains(t, g.ctl(0, "members"), "note: n3 does not answer at "+g.servers["n3"].URL)
}

func TestALabelThatLeadsToAnotherGroupGetsNoChange(t *testing.T) {
	g := newLabelled(t)
	g.changes["n1"], g.changes["n3"] = `"life": "other",`, `"id": "n4",`
	out := g.ctl(0, "members")
	require.Contains(t, out, "note: n1 was not asked")
	require.Contains(t, out, "note: n3 was not asked")
	require.Contains(t, g.ctl(1, "transfer", "n1"), "not allowed")
	require.Empty(t, g.posts)
}

func TestALabelThatIsRefusedIsNotDialed(t *testing.T) {
	g := newLabelled(t)
	g.labels["n1"] = g.addr("n1") // it would answer
	out := g.ctl(0, "members")
	require.Contains(t, out, "note: n1 was not asked, because its label admin-url is not a URL")
	require.NotContains(t, out, "the group commits")
}

func TestTheOthersAreRememberedWhenTheNamedMemberEnds(t *testing.T) {
	g := newLabelled(t)
	c := clientWith(t, "--addr", g.addr("n2"), "--ca", g.ca)
	for _, want := range []int{3, 2, 2} {
		v, err := c.Look(t.Context())
		require.NoError(t, err)
		require.Len(t, v.Hosts, want)
		g.servers["n2"].Close()
	}
}

func TestAnUnknownAuthorityIsExplained(t *testing.T) {
	g := newLabelled(t)
	var out strings.Builder
	require.Equal(t, 1, run(t.Context(), []string{"members", "--addr", g.addr("n1")}, &out, &out))
	require.Contains(t, out.String(), "set RAFTCTL_CA")
	g.ca += ".missing"
	require.Contains(t, g.ctl(1, "members"), "correct --ca")
}
