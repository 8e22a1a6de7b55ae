package main

import (
	"bytes"
	"context"
	"encoding/json"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/examples/counter/demo"
	"github.com/jraft-go/jraft/examples/counter/service"
	"github.com/jraft-go/jraft/internal/test/launch"
	"github.com/jraft-go/jraft/internal/test/slow"
)

// TestProgram runs the program as its users do: real processes, one of them killed.
func TestProgram(t *testing.T) {
	slow.Test(t)
	program := launch.Build(t, ".")
	t.Run("demonstration", func(t *testing.T) {
		s, text := runDemonstration(t, program, "--duration", "2s")
		require.Len(t, s.Pauses, 1)
		require.Contains(t, text, "the leader, is dead")
		require.Contains(t, text, "has caught up")
	})
	t.Run("wrong command lines", func(t *testing.T) {
		for line, want := range map[string]string{
			"--fast":                 "flag provided but not defined: -fast",
			"--nodes 2":              "--nodes must be 3 or more",
			"--snapshot-every -1":    "need a number of entries",
			"--election-timeout 1ms": "50ms or more",
			"fly":                    `there is no command "fly"`,
			"get now":                `no command "get" with 1 arguments`,
			"node":                   "need --id",
			"node --id n4":           "need --id of a member in --peers",
			"node --peers n1":        `"n1" is not id=host:port`,
			"node --join --id n4":    "--join, --id and --addr",
			"add-member n4":          `no command "add-member" with 1 arguments`,
			"get --http 127.0.0.1:1": "127.0.0.1:1",
		} {
			out, err := exec.Command(program, strings.Fields(line)...).CombinedOutput()
			require.Error(t, err, line)
			require.Contains(t, string(out), want, line)
		}
	})
}

// TestLongProgram has the other demonstrations, and the commands.
func TestLongProgram(t *testing.T) {
	if os.Getenv("JRAFT_LONG") != "1" {
		t.Skip("runs six groups of processes: set JRAFT_LONG=1")
	}
	program := launch.Build(t, ".")
	t.Run("demonstration of membership changes", func(t *testing.T) {
		s, text := runDemonstration(t, program, "--reconfigure", "--tls", "--duration", "3s")
		require.Len(t, s.Pauses, 4, "one for each step")
		require.Contains(t, text, "the new leader has completed the change")
	})
	t.Run("demonstration of a snapshot", func(t *testing.T) {
		temporary := t.TempDir()
		t.Setenv("TMPDIR", temporary)
		t.Setenv("TMP", temporary) // Windows
		t.Setenv("TMP", temporary)
		_, text := runDemonstration(t, program, "demo", "--duration", "300ms", "--snapshot-every", "50",
			"--election-timeout", "600ms", "--keep")
		require.Contains(t, text, "has caught up by a snapshot")
		kept, err := filepath.Glob(filepath.Join(temporary, "counter-*", "n?", "snapshot"))
		require.NoError(t, err)
		require.Len(t, kept, 3)
	})
	t.Run("page", func(t *testing.T) { usePage(t, program) })
	t.Run("by hand", func(t *testing.T) { byHand(t, program) })
	t.Run("by hand, with TLS", func(t *testing.T) { byHand(t, program, "--tls") })
}

func runDemonstration(t *testing.T, program string, args ...string) (s demo.Summary, text string) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, program, append(args, "--json")...)
	var stdout, stderr bytes.Buffer
	cmd.Stdout, cmd.Stderr = &stdout, &stderr
	require.NoError(t, cmd.Run(), &stderr)
	require.NoError(t, json.Unmarshal(stdout.Bytes(), &s))
	require.Equal(t, "PASS", s.Result)
	require.Positive(t, s.Acked)
	return s, stderr.String()
}

// usePage sends what the buttons of the page send: the leader is cut off, a member joins, and
// another one leaves. No increment may be lost or applied twice.
func usePage(t *testing.T, program string) {
	ui := launch.Start(t, "counter", exec.Command(program, "--ui"))
	t.Cleanup(func() {
		if ui.Signal(os.Interrupt) == nil { // not every system has it
			_ = ui.Wait()
		}
	})
	page := ui.AwaitLog(`Open (\S+)\n`)[1]
	press := func(path string, form url.Values) {
		response, err := http.PostForm(page+path, form)
		require.NoError(t, err)
		defer response.Body.Close()
		require.Equal(t, http.StatusOK, response.StatusCode)
	}
	leader, members, acked := "", 0, 0
	look := func() {
		var s struct {
			Reports []struct {
				Leader string
				Term   int
			}
			Load struct{ Acknowledged, Lost, Twice int }
		}
		response, err := http.Get(page + "/status")
		require.NoError(t, err)
		defer response.Body.Close()
		require.NoError(t, json.NewDecoder(response.Body).Decode(&s))
		require.Zero(t, s.Load.Lost+s.Load.Twice)
		term := 0
		for _, r := range s.Reports {
			if r.Term > term && r.Leader != "" {
				leader, term = r.Leader, r.Term
			}
		}
		members, acked = len(s.Reports), s.Load.Acknowledged
	}
	await := func(what string, condition func() bool) {
		begin, before := time.Now(), acked
		for look(); !condition() || acked < before+50; look() {
			require.Less(t, time.Since(begin), 30*time.Second, what)
			time.Sleep(20 * time.Millisecond)
		}
	}

	await("a leader", func() bool { return leader != "" })
	first := leader
	press("/process", url.Values{"do": {"cut"}, "id": {first}})
	await("the next leader", func() bool { return leader != first })
	press("/process", url.Values{"do": {"reconnect"}, "id": {first}})
	press("/process", url.Values{"do": {"new"}})
	await("four members", func() bool { return members == 4 })
	press("/members", url.Values{"remove": {first}})
	await("three members", func() bool { return members == 3 })
}

// byHand runs the commands of the help text: a member joins, leads, and is alone at last.
func byHand(t *testing.T, program string, flags ...string) {
	home := t.TempDir()
	addrs, err := demo.FreeAddrs(3)
	require.NoError(t, err)
	elsewhere := "n2=" + addrs[2] // where it serves clients
	flags = append(flags, "--http", elsewhere)
	start := func(id string, args ...string) {
		args = append([]string{"node", "--id", id, "--dir", filepath.Join(home, id)}, args...)
		launch.Start(t, id, exec.Command(program, append(args, flags...)...))
	}
	counter := func(want string, args ...string) {
		t.Helper()
		http := service.HTTPAddr(addrs[0]) + "," + elsewhere
		out, err := exec.Command(program, append(args, "--http", http)...).CombinedOutput()
		require.NoError(t, err, string(out))
		require.Regexp(t, want, string(out))
	}
	start("n1", "--peers", "n1="+addrs[0])
	start("n2", "--join", "--addr", addrs[1])
	counter(`^5\n$`, "add", "--delta", "5")
	counter(`n1 +leader .*\nn2 +learner `, "add-member", "--learner", "n2", addrs[1])
	counter(`n1 +leader .*\nn2 +voter `, "promote", "n2")
	counter(`^5\n$`, "get", "--from", "n1")
	counter(`^5\n$`, "get", "--from", "n2")
	counter(`^n2 leads\n$`, "transfer", "n2")
	counter(`^ID .*\nn2 +leader .*\n$`, "remove-member", "n1")
	counter(`^6\n$`, "add")
	counter(`^6\n$`, "get")
	if runtime.GOOS != "windows" {
		info, err := os.Stat(filepath.Join(home, "n1"))
		require.NoError(t, err)
		require.Equal(t, os.FileMode(0o700), info.Mode().Perm(), "only the owner reads the data")
	}
}
