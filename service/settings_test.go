package service

import (
	"flag"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

var savedForms = []string{"%", "%\r", "%\n", " % ", `"%"`, "'%'\r", "\ufeff%", "“%”", "%\u00a0"}

func TestEnvironmentVariableInputForms(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "new volume")
	for _, form := range savedForms {
		for name, value := range map[string]string{
			"DIR": dir, "ID": "n1", "SEEDS": "localhost:1, localhost:2", "DRAIN": "3s", "VOTERS": "5",
			"PLAIN_HTTP": "Yes", "LABEL": "zone=a,rack=7", "REQUEST_BODY_LIMIT": "2 MiB", "ADDR": "",
		} {
			t.Setenv("JOB_QUEUE_"+name, strings.Replace(form, "%", value, 1))
		}
		c := parse(t)
		require.NoError(t, c.complete(), "%q", form)
		require.Equal(t, []any{dir, "n1", []string{"localhost:1", "localhost:2"}, 3 * time.Second, 5,
			true, map[string]string{"zone": "a", "rack": "7"}, int64(2 << 20), defaultAddr},
			[]any{c.Node.Dir, string(c.Node.ID), c.Autopilot.Seeds, c.Drain, c.Autopilot.Voters,
				c.PlainHTTP, c.Node.Labels, c.RequestBodyLimit, c.addr()}, "%q", form)
	}
}

// An earlier release has put its data there.
func TestPathOfAnExistingDirectoryIsTakenLiterally(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("there are no such names")
	}
	t.Chdir(t.TempDir())
	for _, dir := range []string{"data\r", `"data"`, "~/data"} {
		require.NoError(t, os.MkdirAll(dir, 0o700))
		require.Equal(t, dir, parse(t, "--dir", dir).Node.Dir)
	}
}

func TestLabelInputForms(t *testing.T) {
	two := map[string]string{"zone": "a", "rack": "7"}
	for text, want := range map[string]map[string]string{
		"zone=a,rack=7": two, "zone = a; rack = 7;": two, "zone=a\r\nrack='7'": two,
		"peers=a,b":             {"peers": "a,b"},
		"site = New York":       {"site": "New York"},
		"url=http://a/?b=1,c=2": {"url": "http://a/?b=1,c=2"},
	} {
		require.Equal(t, want, parse(t, "--label", text).Node.Labels, text)
	}
}

func TestSizes(t *testing.T) {
	for text, want := range map[string]int64{
		"0": -1, "1000": 1000, "5B": 5, "64k": 64_000, "64Mi": 64 << 20, "2GB": 2e9, "1 gib": 1 << 30,
		"1.5GiB": 3 << 29, "1.1GB": 11e8, "0.5Mi": 1 << 19, "2TiB": 2 << 40, "0.0001k": 1, "999999999999T": 1 << 60,
	} {
		require.Equal(t, want, parse(t, "--request-body-limit", text).RequestBodyLimit, text)
	}
}

func TestDurationsInDays(t *testing.T) {
	t.Setenv("JOB_QUEUE_VERIFY", "7d")
	c := parse(t, "--dead-after", "1d")
	require.Equal(t, 24*time.Hour, c.Autopilot.DeadAfter)
	require.Equal(t, 7*24*time.Hour, c.Node.VerifyInterval)
}

func TestInvalidSettingsAreNamedInTheError(t *testing.T) {
	const member = "--id=a --dir=d "
	for args, want := range map[string]string{
		"--plain-raft false":                       "write --FLAG=false",
		"--label zone=eu west --dir d":             `"west" on the command line`,
		"--seeds localhost:1, localhost:2":         `"localhost:2" on the command line`,
		"--dir = d":                                `stray "="`,
		"—dir d":                                   "two hyphens",
		"--dir --id n1":                            `stray "--"`,
		"--dir=~/x":                                `no shell has expanded "~"`,
		"--tls=${CERTS}/x":                         "no shell has expanded",
		`--dir="x`:                                 "stray",
		"--dead-after=1w":                          "with the unit",
		"--drain=10":                               "with the unit",
		"--plain-http=maybe":                       "need true or false",
		"--voters=three":                           "need a whole number",
		"--request-body-limit=1,5G":                "such as 100MiB",
		"--witness-limit=1.000":                    "such as 100MiB",
		"--http=localhost;:1":                      "--http is",
		"--listen=7000":                            "--listen is",
		"--addr=http://localhost:1":                "--addr has",
		member + "--seeds=127.0.0.1":               `--seeds has "127.0.0.1": need host:port`,
		member + "--seeds=localhost:1;localhost:2": "--seeds has",
		member + "--seeds=n1=127.0.0.1:1":          "without an id",
		member + "--seeds=http://127.0.0.1:1":      "--seeds has",
		member + `--seeds=localhost:1,"[::1]:2"`:   "--seeds has",
		member + "--seed-name=localhost":           "--seed-name has",
	} {
		set := flag.NewFlagSet("", flag.ContinueOnError)
		set.SetOutput(io.Discard)
		c := Flags(set, Config{Name: "q"})
		err := set.Parse(strings.Fields(args))
		if err == nil {
			err = c.complete()
		}
		require.ErrorContains(t, err, want, args)
		require.NotContains(t, err.Error(), "beyond loopback", args)
	}
}

func TestACommentAfterAValueIsRefused(t *testing.T) {
	t.Setenv("JOB_QUEUE_LABEL", "zone=a  # checked")
	require.ErrorContains(t, parse(t).complete(), "is no value for --label: a comment")
}

func TestAProgramMayHaveArgumentsOfItsOwn(t *testing.T) {
	for _, args := range []string{"--plain-http serve --fast", "--drain 1s dir true"} {
		require.NoError(t, parse(t, strings.Fields(args)...).complete(), args)
	}
}

func TestPasswordInputForms(t *testing.T) {
	t.Parallel()
	for _, form := range savedForms {
		s, url := listen(t, Config{Password: strings.Replace(form, "%", "s3cret", 1)})
		mountHost(t, s)
		require.Equal(t, 200, ask("GET", url+"/raft/status", "Authorization: Bearer s3cret").status)
		require.Equal(t, 401, ask("GET", url+"/raft/status").status)
	}
	for _, blank := range []string{"\n", `""`} {
		require.ErrorContains(t, (&Config{Name: "q", Password: blank}).checkHTTP(), "Q_PASSWORD is blank")
	}
}

func FuzzSettings(f *testing.F) {
	f.Add("zone=a, rack='7'\r")
	f.Add("“64MiB”")
	f.Fuzz(func(_ *testing.T, text string) {
		set := flag.NewFlagSet("", flag.ContinueOnError)
		Flags(set, Config{Name: "q"})
		set.VisitAll(func(f *flag.Flag) { _ = f.Value.Set(text) })
		keyOf("", text)
	})
}
