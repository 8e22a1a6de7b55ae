package main

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/cmd/raftctl/internal/cli"
	"github.com/jraft-go/jraft/internal/operate/remote"
	"github.com/jraft-go/jraft/internal/test/slow"
)

func TestMisspelledSubcommands(t *testing.T) {
	require.Contains(t, ctl(t, cli.ExitUsage, "dir", "verfy", "data"), "Did you mean verify?")
	require.Contains(t, ctl(t, cli.ExitUsage, "cert", "renw", "tls", "--authority", "a"), "mean renew?")
	ctl(t, cli.ExitUsage, "dir", "--yes", "recovr")
	ctl(t, cli.ExitUsage, "completion", "bsh")
	require.Contains(t, ctl(t, 0, "dir"), "Available Commands")
}

func TestEmptyVariablesAreRefused(t *testing.T) {
	t.Setenv(remote.AddrVariable, serve(t, func(http.ResponseWriter, *http.Request) { t.Error("sent") }))
	for _, args := range [][]string{
		{"transfer", ""}, {"transfer", "--addr", ""}, {"add", "n2=a:2", "--remove", ""},
		{"backup", ""}, {"dir", "verify", ""}, {"dir", "recover", t.TempDir(), "--voter="},
	} {
		require.Contains(t, ctl(t, cli.ExitUsage, args...), "is empty")
	}
	require.Contains(t, ctl(t, cli.ExitUsage, "transfer", "--timeout=-1s"), "positive")
}

func TestMembershipChangeInputForms(t *testing.T) {
	slow.Test(t)
	g := newGroup(t, "n1")
	t.Setenv(remote.AddrVariable, g.urls["n1"])
	g.start("n2")
	g.start("n3")
	require.Contains(t, ctl(t, 0, "add", "--learner", "n2 = n2:7000,", "n3=n3:7000\r"),
		"n2 (learner), n3 (learner)")
	require.Contains(t, ctl(t, cli.ExitFailed, "move", "n3=n3:$PORT"), "not expanded")
	require.Contains(t, ctl(t, cli.ExitFailed, "remove", "N3", "--yes"), "N3 is not a member, but n3 is")
	require.Equal(t, "done. n4 was not a member. Members: n1 (voter), n2 (learner)\n",
		ctl(t, 0, "remove", "n3, n4", "--yes"))
	require.Contains(t, ctl(t, 0, "remove", "n4", "--yes"), "nothing to remove. n4 was not a member")
}

func TestControlCharactersFromMembersAreNotPrinted(t *testing.T) {
	const odd = `a:1\r\u001b[2J\u009b\u202e`
	addr := serve(t, func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodGet {
			fmt.Fprint(w, strings.Replace(leaderStatus, "a:1", odd+`\nn9`, 1))
			return
		}
		w.WriteHeader(http.StatusBadRequest)
		fmt.Fprintf(w, `{"error": "%s", "changed": "no", "next": "%[1]s"}`, odd)
	})
	for command, code := range map[string]int{
		"members": 0, "members --json": 0, "transfer": cli.ExitFailed, "transfer --json": cli.ExitFailed,
	} {
		out := ctl(t, code, append(strings.Fields(command), "-a", addr)...)
		require.Contains(t, out, `\u001b[2J`)
		require.NotRegexp(t, "[\r\x1b\u009b\u202e]|\nn9", out)
	}
}

func TestProgressOfNewVoters(t *testing.T) {
	addr := answering(t, `{"id": "n1", "role": "leader", "log": {"last": 90}, "catching_up": ["n4"],
		"caught_up_to": {"n4": 17}}`)
	adding := &tool{Client: *clientWith(t, "--addr", addr)}
	require.Equal(t, "catching up: n4 (entry 17 of 90)", adding.changeProgress(t.Context()))
}

func TestHelpShowsSwitchesWithoutValues(t *testing.T) {
	for _, args := range [][]string{{"--help"}, {"dir", "recover", "--help"}, {"help", "restore"}} {
		help := ctl(t, 0, args...)
		require.Contains(t, help, "--json ")
		require.NotContains(t, help, "[=")
		require.NotContains(t, help, "(default false)")
	}
}
