package service

import (
	"flag"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/net/mesh/meshtest"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// parse returns the configuration of the service "job-queue" for a command line.
func parse(t *testing.T, args ...string) *Config {
	t.Helper()
	set := flag.NewFlagSet("", flag.ContinueOnError)
	c := Flags(set, Config{Name: "job-queue"})
	require.NoError(t, set.Parse(args))
	return c
}

func TestWithoutFlagsItIsAGroupOfOneOnLoopback(t *testing.T) {
	c := parse(t)
	require.NoError(t, c.complete())
	require.True(t, c.isAlone())
	require.Equal(t, filepath.Join("data", "job-queue"), c.Node.Dir)
	require.Equal(t, []string{"n1", "job-queue", "127.0.0.1:7000", "127.0.0.1:8080"},
		[]string{string(c.Node.ID), c.Node.Cluster, c.addr(), c.HTTP})
	require.Equal(t, 10*time.Second, c.RequestTimeout)
}

func TestMembersCompressOnlyWithTheFlag(t *testing.T) {
	for arg, want := range map[string]bool{"--compress-raft": true, "--id=n1": false} {
		a, err := onLoopback(t, "--cluster=c", arg).ListenRaft()
		require.NoError(t, err)
		defer a.Close()
		b, err := onLoopback(t, "--cluster=c", arg).ListenRaft()
		require.NoError(t, err)
		defer b.Close()
		a.Send(b.Addr(), meshtest.Bulk(10_000))
		meshtest.Until(t, func() bool { return a.Stats().Peers[b.Addr()].SentBytes > 20 }, "the entry is sent")
		require.Equal(t, want, a.Stats().Peers[b.Addr()].SentBytes < 10_000, arg)
	}
}

func TestFlagsOverrideVariablesWhichOverrideDefaults(t *testing.T) {
	t.Setenv("JOB_QUEUE_ID", "variable")
	t.Setenv("JOB_QUEUE_DEAD_AFTER", "0")
	t.Setenv("JOB_QUEUE_SEEDS", "a:1,b:1")
	t.Setenv("JOB_QUEUE_LABEL", "zone=a")
	t.Setenv("JOB_QUEUE_PASSWORD", "hunter2")
	t.Setenv("JOB_QUEUE_DIR", "")
	labels := map[string]string{"zone": "default", "rack": "7"}
	set, help := flag.NewFlagSet("", flag.ContinueOnError), new(strings.Builder)
	c := Flags(set, Config{Name: "job-queue", Node: node.Options{ID: "x", Dir: "d", Labels: labels}})
	require.NoError(t, set.Parse([]string{"--id=flag", "--seeds=c:1", "--label=rank=2"}))

	require.Equal(t, raft.PeerID("flag"), c.Node.ID)
	require.Equal(t, []string{"c:1"}, c.Autopilot.Seeds)
	require.Equal(t, "d", c.Node.Dir)
	require.Zero(t, c.Autopilot.DeadAfter)
	require.Equal(t, map[string]string{"zone": "a", "rack": "7", "rank": "2"}, c.Node.Labels)
	require.Equal(t, "default", labels["zone"], "the caller's map is its own")
	require.Equal(t, "hunter2", c.Password)
	set.SetOutput(help)
	set.PrintDefaults()
	require.NotContains(t, help.String(), "hunter2")
}

func TestAVariableThatCantBeReadStopsEveryPart(t *testing.T) {
	t.Setenv("JOB_QUEUE_DRAIN", "10")
	c := parse(t, "--addr=127.0.0.1:0", "--http=127.0.0.1:0")
	_, raftErr := c.ListenRaft()
	_, httpErr := c.ListenHTTP()
	for _, err := range []error{raftErr, httpErr, RunMachine(t.Context(), c, nil, nil)} {
		require.ErrorContains(t, err, `JOB_QUEUE_DRAIN="10" is no value for --drain`)
	}
}

func TestBadValues(t *testing.T) {
	for _, arg := range []string{"--label=zone", "--hold-version=-1", "--password=secret"} {
		set := flag.NewFlagSet("", flag.ContinueOnError)
		set.SetOutput(io.Discard)
		Flags(set, Config{Name: "q"})
		require.Error(t, set.Parse([]string{arg}), arg)
	}
	require.ErrorContains(t, new(Config).complete(), "Name is required")
}

func TestSeedInputForms(t *testing.T) {
	seeds := func(list string) []string { return parse(t, "--seeds", list).Autopilot.Seeds }
	for _, list := range []string{
		"a:1,b:2", "a:1, b:2", "a:1,b:2,", "a:1\nb:2\n", "\ufeffa:1,\r\n\r\nb:2 ,\r\n", " a:1 b:2",
	} {
		require.Equal(t, []string{"a:1", "b:2"}, seeds(list), "%q", list)
	}
	require.Equal(t, []string{"a:1", "", "b:2"}, seeds("a:1,,b:2"), "for the autopilot to refuse")
	require.Equal(t, []string{""}, seeds(""))
}

func TestWithSeedsOnlyAnOperatorBootstraps(t *testing.T) {
	for voters, founders := range map[string]int{"1": 1, "3": 3, "5": 3} {
		c := parse(t, "--id=a", "--dir=d", "--seeds=localhost:1", "--voters", voters)
		require.NoError(t, c.complete())
		require.Equal(t, node.BootstrapNever, c.Node.Bootstrap)
		require.Equal(t, founders, c.Autopilot.Expect)
	}
}

func TestHoldVersionOnlyLowers(t *testing.T) {
	for hold, want := range map[string]uint32{"0": 0, "1": 1, "3": 2} {
		c := parse(t, "--hold-version", hold)
		c.Node.Version = 2
		require.NoError(t, c.complete())
		require.Equal(t, want, c.Node.Version)
	}
}

// TestUnsafeSettingsAreRefused opens no port: it asks what Run would say before it does.
func TestUnsafeSettingsAreRefused(t *testing.T) {
	const (
		plainRaft, plainHTTP, password = "--plain-raft", "--plain-http", "JOB_QUEUE_PASSWORD"
		member                         = "--id=a --dir=d --seeds=a.example:1 --addr=a.example:1 "
	)
	for _, c := range []struct {
		args, password string
		want           []string // one for each line of the error
	}{
		{"--addr=localhost:1 --http=[::1]:2", "", nil},
		{"--http=:8080", "", []string{plainHTTP, password}},
		{"--http=0.0.0.0:8080", "secret", []string{plainHTTP}},
		{"--http=localhost.example:8080 --plain-raft", "secret", []string{plainHTTP}},
		{"--http=:8080 --plain-http", "", []string{password}},
		{"--http=:8080 --plain-http", "secret", nil},
		{"--http=:8080 --tls=d", "", []string{password}},
		{"--label=admin-url=https://a.example/raft", "", []string{password}},
		{member, "", []string{password, plainRaft}},
		{member + "--plain-http", "secret", []string{plainRaft}},
		{member + "--plain-raft", "secret", nil},
		{member + "--tls=d --http=:8080 --listen=:1", "secret", nil},
		{"--id=a --dir=d --seeds=localhost:1,b.example:1", "", []string{plainRaft}},
		{"--id=a --dir=d --seed-name=all.example:1", "", []string{plainRaft}},
		{"--id=a --dir=d --seeds=localhost:1 --listen=:1", "secret", []string{plainRaft}},
		{"--addr=a.example:1 --tls=d", "secret", []string{"no seeds"}},
		{"--seeds=localhost:1 --id=a", "", []string{"--dir"}},
		{"--seeds=localhost:1 --dir=d", "", []string{"--id"}},
		{member + "--tls=d --addr=0.0.0.0:1", "secret", []string{"add --listen"}},
		{"--http=8080", "", []string{"need host:port"}},
		{"--drain=-1s", "", []string{"negative"}},
	} {
		config := parse(t, strings.Fields(c.args)...)
		config.Password = c.password
		var lines []string
		if err := config.complete(); err != nil {
			lines = strings.Split(err.Error(), "\n")
		}
		require.Len(t, lines, len(c.want), "%s: %q", c.args, lines)
		for i, want := range c.want {
			require.Contains(t, lines[i], want, c.args)
		}
	}
}

func TestSafetyChecksUseTheAddressOfAGivenTransport(t *testing.T) {
	c := parse(t)
	c.Node.Transport = transport.NewNetwork(1).Transport("a.example:1")
	err := c.complete()
	require.ErrorContains(t, err, "JOB_QUEUE_PASSWORD")
	require.ErrorContains(t, err, "no seeds")
}

// TestIndividualPartsRefuseUnsafeSettings: only an address that is never dialed is beyond loopback.
func TestIndividualPartsRefuseUnsafeSettings(t *testing.T) {
	c := parse(t, "--addr=a.example:1", "--listen=127.0.0.1:0", "--http=127.0.0.1:0")
	_, err := c.ListenRaft()
	require.ErrorContains(t, err, "--plain-raft")
	_, err = c.ListenHTTP()
	require.ErrorContains(t, err, "JOB_QUEUE_PASSWORD")
}

func TestFollowerCommitFlag(t *testing.T) {
	require.False(t, parse(t).Node.FollowerCommit)
	require.True(t, parse(t, "--follower-commit").Node.FollowerCommit)
	_, opts := parse(t, "--follower-commit", "--seeds", "n1:1").clusterOptions()
	group := parse(t).Node
	opts.Configure("g", &group)
	require.True(t, group.FollowerCommit)
}

func TestAllowOverloadFlag(t *testing.T) {
	require.False(t, parse(t).Node.AllowOverload)
	require.True(t, parse(t, "--allow-overload").Node.AllowOverload)
	_, opts := parse(t, "--allow-overload", "--seeds", "n1:1").clusterOptions()
	require.True(t, opts.AllowOverload)
}

func TestKeepSlowLeaderFlag(t *testing.T) {
	require.False(t, parse(t).Node.KeepSlowLeader)
	require.True(t, parse(t, "--keep-slow-leader").Node.KeepSlowLeader)
	_, opts := parse(t, "--keep-slow-leader", "--seeds", "n1:1").clusterOptions()
	require.True(t, opts.KeepSlowLeader)
}

func TestFlagsAreDocumented(t *testing.T) {
	source, err := os.ReadFile("flags.go")
	require.NoError(t, err)
	set := flag.NewFlagSet("", flag.ContinueOnError)
	Flags(set, Config{Name: "q"})
	set.VisitAll(func(f *flag.Flag) { require.Contains(t, string(source), "//\t--"+f.Name+" ") })
}

func TestDataDirIsKnownBeforeTheMemberRuns(t *testing.T) {
	require.Equal(t, filepath.Join("data", "other"), parse(t, "--cluster=other").DataDir())
	require.Equal(t, "given", parse(t, "--dir=given").DataDir())
	require.Empty(t, parse(t, "--seeds=127.0.0.1:1").DataDir())
}
