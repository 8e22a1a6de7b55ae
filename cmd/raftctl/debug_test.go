package main

import (
	"archive/zip"
	"bytes"
	"compress/gzip"
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"runtime/pprof"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/admin"
	"github.com/jraft-go/jraft/cmd/raftctl/internal/cli"
	"github.com/jraft-go/jraft/internal/operate/remote"
	"github.com/jraft-go/jraft/internal/test/launch"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

const secret = "hunter2"

// collect runs raftctl debug, and returns its messages and the archive's files, with the profiles uncompressed.
func collect(t *testing.T, args ...string) (messages string, files map[string]string) {
	t.Helper()
	var archive, out bytes.Buffer
	require.Zero(t, run(t.Context(), append([]string{"debug", "-", "--cpu=0"}, args...), &archive, &out), out.String())
	z, err := zip.NewReader(bytes.NewReader(archive.Bytes()), int64(archive.Len()))
	require.NoError(t, err)
	files = map[string]string{}
	for _, f := range z.File {
		r, err := f.Open()
		require.NoError(t, err)
		if strings.HasSuffix(f.Name, ".pprof") {
			r, err = gzip.NewReader(r)
			require.NoError(t, err)
		}
		data, err := io.ReadAll(r)
		require.NoError(t, err)
		files[f.Name] = string(data)
	}
	return out.String(), files
}

func requireMembers(t *testing.T, files map[string]string, ids ...string) {
	t.Helper()
	for _, id := range ids {
		require.Contains(t, files[id+"/status.json"], `"id": "`+id+`"`)
		require.Contains(t, files[id+"/metrics.json"], "AppliedBytes")
		require.Contains(t, files[id+"/goroutines.txt"], "pprof.writeGoroutine")
		require.Contains(t, files[id+"/heap.pprof"], "inuse_space")
	}
}

func TestDebugGoesOnWithoutAMember(t *testing.T) {
	g := newGroup(t, "n1", "n2", "n3")
	g.apply("n1", "a")
	down := httptest.NewServer(nil)
	down.Close()
	// This member is deadlocked, as far as its status is concerned.
	everybody := admin.WithAuthorize(func(*http.Request) error { return nil })
	stuck := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/status" {
			panic(http.ErrAbortHandler)
		}
		admin.Handler(g.nodes["n2"], everybody).ServeHTTP(w, r)
	}))
	defer stuck.Close()
	folder := func(s *httptest.Server) string { return strings.ReplaceAll(s.Listener.Addr().String(), ":", "_") }

	messages, files := collect(t, "-a", g.urls["n1"], "-a", stuck.URL, "-a", down.URL)
	requireMembers(t, files, "n1")
	require.Contains(t, files["members.txt"], "group default, leader")
	require.Contains(t, files[folder(stuck)+"/goroutines.txt"], "goroutine ")
	for _, text := range []string{messages, files["README.txt"]} {
		require.Contains(t, text, "missing: everything of "+folder(down))
		require.Contains(t, text, "missing: "+folder(stuck)+"/status.json")
	}

	file := filepath.Join(t.TempDir(), "report.zip")
	require.Contains(t, ctl(t, cli.ExitFailed, "debug", file, "-a", down.URL), "no member answers")
	require.NoFileExists(t, file)
	ctl(t, cli.ExitUsage, "debug", file, "--cpu=-1s", "-a", down.URL)
	require.Contains(t, ctl(t, 0, "debug", file, "--cpu=0", "-a", g.urls["n1"]), "done. "+file)
	require.Contains(t, ctl(t, cli.ExitFailed, "debug", file, "-a", g.urls["n1"]), "exists")
}

// leaky is a state machine that panics with its command.
type leaky struct{ text }

func (*leaky) Apply(e raft.Entry) any { panic(string(e.Data)) }

// waitWith keeps an argument on its stack. It spins, so that a CPU profile has samples of it.
//
//go:noinline
func waitWith(ctx context.Context, pin uint64, started chan<- struct{}) uint64 {
	close(started)
	for ctx.Err() == nil {
	}
	return pin
}

func TestDebugOmitsTheApplicationsData(t *testing.T) {
	slow.Test(t)
	g := newGroupWith(t, func(o *node.Options) {
		withoutElections(o)
		o.StateMachine, o.Labels = &leaky{}, map[string]string{"zone": "west", "token": secret}
	}, "n1")
	require.Eventually(t, func() bool { return len(g.nodes["n1"].Status().Configuration.Descriptions) > 0 },
		launch.Patience, time.Millisecond)
	_, err := g.nodes["n1"].Apply(t.Context(), []byte(secret))
	require.Error(t, err)
	<-g.nodes["n1"].Done()
	refuser := httptest.NewServer(admin.Handler(g.nodes["n1"], admin.WithAuthorize(func(r *http.Request) error {
		return errors.New("bad token " + r.Header.Get("Authorization"))
	})))
	defer refuser.Close()
	t.Setenv("GODEBUG", "tracebacklabels=1")
	t.Setenv(remote.HeaderVariable, "Authorization: Bearer "+secret)
	t.Setenv(remote.AddrVariable, strings.Replace(g.urls["n1"], "//", "//ops:"+secret+"@", 1)+","+refuser.URL)
	started := make(chan struct{})
	go pprof.Do(t.Context(), pprof.Labels("user", secret), func(ctx context.Context) { waitWith(ctx, 0x5ec2e7, started) })
	<-started
	require.Contains(t, ctl(t, 0, "members"), "has failed")
	require.Contains(t, ctl(t, 0, "members"), "token="+secret)

	_, files := collect(t, "--cpu=1s")
	requireMembers(t, files, "n1")
	for name, text := range files {
		require.NotContains(t, text, secret, name)
		require.NotContains(t, text, "5ec2e7", name)
	}
	require.Contains(t, files["members.txt"], "zone=west")
	require.Contains(t, files["n1/status.json"], `"kind": "failed"`)
	require.Contains(t, files["n1/goroutines.txt"], "raftctl.waitWith(...)")

	var packed bytes.Buffer
	w := gzip.NewWriter(&packed)
	_, _ = io.WriteString(w, files["n1/goroutine.pprof"])
	require.NoError(t, w.Close())
	profile := filepath.Join(t.TempDir(), "goroutine.pprof")
	require.NoError(t, os.WriteFile(profile, packed.Bytes(), 0o600))
	if os.Getenv("JRAFT_LONG") == "1" { // Go compiles this tool on first use
		out, err := exec.Command("go", "tool", "pprof", "-top", profile).CombinedOutput()
		require.NoError(t, err, "%s", out)
		require.Contains(t, string(out), "raftctl.waitWith")
	}
	require.Contains(t, files["n1/cpu.pprof"], "nanoseconds")
}

func TestDebugOfHosts(t *testing.T) {
	slow.Test(t)
	serveHosts(t, threeHosts(t, "text"))
	_, files := collect(t)
	requireMembers(t, files, "n1", "n2", "n3")
	require.Contains(t, files["members.txt"], "3 groups of cluster shop")

	_, files = collect(t, "--group", "A")
	requireMembers(t, files, "n3")
	require.Contains(t, files["n3/status.json"], `"group": "A"`)
	require.NotContains(t, files, "n1/status.json")
}

func TestDebugOfACluster(t *testing.T) {
	slow.Test(t)
	synctest.Test(t, func(t *testing.T) {
		s := virtualSite(t, "shop", 3, "n1", "n2", "n3", "n4")
		_, files := collect(t)
		require.Contains(t, files["n1/goroutines.txt"], "goroutine ", "also before the bootstrap")
		ctl(t, 0, "bootstrap")
		ctlUntil(t, 0, "n4", "members", "--check")
		s.stops["n3"]()

		messages, files := collect(t)
		requireMembers(t, files, "n1", "n2", "n4")
		require.Contains(t, files["n2/directory.json"], `"role"`)
		require.Contains(t, files["members.txt"], "n3: does not answer")
		require.Contains(t, messages, "missing: the goroutines, metrics and profiles of n3")

		// The process that the client has reached guards the others.
		guarded := admin.ClusterHandler(s.up["n1"], admin.WithAuthorize(func(r *http.Request) error {
			if r.URL.Path == "/backup" {
				return admin.ErrPassword
			}
			return nil
		}))
		for _, prefix := range []string{"", "/~n2", "/directory", "/~n2/directory"} {
			for _, path := range []string{"/backup", "/debug/pprof/heap", "/debug/metrics"} {
				w := httptest.NewRecorder()
				guarded.ServeHTTP(w, httptest.NewRequest(http.MethodPost, prefix+path, nil))
				require.Equal(t, http.StatusUnauthorized, w.Code, prefix+path)
			}
		}
	})
}

func TestRedactJSON(t *testing.T) {
	got, err := redactJSON([]byte(`{"id": "n1", "term": 18446744073709551615, "new": ["S"], "fault": "S",
		"labels": {"zone": "a", "id": "S", "admin-url": "https://u:S@h"}, "problems": ["far", "S"],
		"health": [{"kind": "behind", "text": "far"}, {"kind": "failed", "text": "S"}, {"kind": "new", "text": "S"}]}`))
	require.NoError(t, err)
	require.JSONEq(t, strings.ReplaceAll(`{"id": "n1", "term": 18446744073709551615, "new": ["S"], "fault": "S",
		"labels": {"zone": "a"}, "problems": ["far", "S"],
		"health": [{"kind": "behind", "text": "far"}, {"kind": "failed", "text": "S"}, {"kind": "new", "text": "S"}]}`,
		"S", omitted), string(got))
	require.Contains(t, string(got), "18446744073709551615")
}

const sampleDump = `goroutine 7 [select, 5 minutes labels:{"user": "S]"}]:
main.(*T).m[...](0x53, {0x53?, _}, ...)
	/src/a (b)/main.go:12 +0x1d
main.f()
created by main.main in goroutine 1

goroutine 8 [chan receive (nil chan)] {user: S}:
main.(*T).g({0x53, 0x5`

func TestRedactGoroutines(t *testing.T) {
	got, err := redactGoroutines([]byte(sampleDump))
	require.NoError(t, err)
	require.Equal(t, `goroutine 7 [select, 5 minutes]:
main.(*T).m[...](...)
	/src/a (b)/main.go:12 +0x1d
main.f()
created by main.main in goroutine 1

goroutine 8 [chan receive (nil chan)]:
main.(*T).g(...)
`, string(got))
}

// FuzzRedact checks that a second redaction changes nothing.
func FuzzRedact(f *testing.F) {
	f.Add([]byte(sampleDump))
	f.Add([]byte(`{"labels": {"a": "b"}, "kind": "silent", "text": "t", "addrs": {"n1": "a"}}`))
	f.Add([]byte("\x0a\x02\x08\x01\x12\x04\x1a\x02\x10\x02\x32\x00\x32\x01a\x32\x01b"))
	f.Fuzz(func(t *testing.T, data []byte) {
		var packed bytes.Buffer
		w := gzip.NewWriter(&packed)
		_, _ = w.Write(data)
		require.NoError(t, w.Close())
		for _, c := range []struct {
			redact func([]byte) ([]byte, error)
			input  []byte
		}{{redactJSON, data}, {redactGoroutines, data}, {redactProfile, packed.Bytes()}} {
			if once, err := c.redact(c.input); err == nil {
				twice, err := c.redact(once)
				require.NoError(t, err)
				require.Equal(t, once, twice)
			}
		}
	})
}
