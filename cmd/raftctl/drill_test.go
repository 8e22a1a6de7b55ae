//go:build unix

package main

import (
	"context"
	"encoding/base64"
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/operate/remote"
	"github.com/jraft-go/jraft/internal/test/launch"
	"github.com/jraft-go/jraft/raft"
)

// TestLongDrills breaks real groups in each way that the manual describes, and then does what
// stands there, word for word. The console blocks of a section are the script:
//
//	$ COMMAND    runs in a shell; with & at the end it is a member
//	# STEP       is something that people do: a function of the drill with that name
//	TEXT         stands in the output of the command before; ... is any text in a line
//
// Addresses 10.0.0.N:7000 and directories /data/nN are those of member nN. The procedures of the shared pages run on
// testdata/plain, a program without the upper layers.
func TestLongDrills(t *testing.T) {
	bin := programs(t)
	guide := sections(t)
	all := maps.Clone(drills)
	all["Routine tasks"] = routineTasks
	for title, run := range all {
		t.Run(title, func(t *testing.T) {
			t.Parallel()
			run(&drill{T: t, bin: bin, script: guide[title], env: os.Environ()})
		})
	}
}

// Every procedure that the manual shows as commands has a test that follows it, and the reverse.
func TestEveryProcedureHasADrill(t *testing.T) {
	followed := slices.Concat(production, routine, transportSteps, tlsFlags)
	for _, table := range []map[string]func(*drill){drills, rareDrills, autopilotDrills} {
		followed = slices.AppendSeq(followed, maps.Keys(table))
	}
	slices.Sort(followed)
	require.ElementsMatch(t, slices.Compact(followed), slices.Collect(maps.Keys(sections(t))))
}

// The drills show that a procedure needs no upper layer only if their program has none.
func TestPlainProgramHasNoUpperLayer(t *testing.T) {
	source, err := os.ReadFile("testdata/plain/main.go")
	require.NoError(t, err)
	require.NotRegexp(t, `"github.com/jraft-go/jraft/(service|typed|autopilot|cluster|placement|internal)`, string(source))
}

// programs builds raftctl and the examples, and returns where they are.
func programs(t *testing.T) (dir string) {
	t.Helper()
	if os.Getenv("JRAFT_LONG") != "1" {
		t.Skip("builds programs, and runs groups of processes: set JRAFT_LONG=1")
	}
	dir = t.TempDir()
	build := exec.Command("go", "install", "./examples/kv", "./examples/queue", "./cmd/raftctl", "./cmd/raftctl/testdata/plain")
	build.Dir, build.Env = "../..", append(os.Environ(), "GOBIN="+dir)
	out, err := build.CombinedOutput()
	require.NoError(t, err, string(out))
	return dir
}

// sections returns the lines of the console blocks below each heading of the pages for operators.
func sections(t *testing.T) map[string][]string {
	t.Helper()
	found := map[string][]string{}
	for _, page := range []string{
		"operate/DEPLOY", "SECURITY", "operate/ROUTINE_TASKS", "BACKUPS", "service/POINT_IN_TIME_RECOVERY",
		"RUNBOOK", "operate/AUTOPILOT", "service/TIMERS_AND_FEEDS", "operate/WITNESSES", "library/EMBEDDING", "cluster/HOSTS",
		"operate/CHANGE_TRANSPORT",
	} {
		text, err := os.ReadFile("../../docs/" + page + ".md")
		require.NoError(t, err)
		title, console := "", false
		for line := range strings.Lines(string(text)) {
			line = strings.TrimSpace(line)
			switch {
			case strings.HasPrefix(line, "```"):
				console = line == "```console"
			case console:
				found[title] = append(found[title], line)
			case strings.HasPrefix(line, "##"):
				title = strings.TrimLeft(line, "# ")
			}
		}
	}
	return found
}

// drill is a section of a guide, and the group that it is tried on.
type drill struct {
	*testing.T
	bin    string
	script []string
	env    []string
	real   []string          // what the guide writes, and what it is here, in turn
	steps  map[string]func() // what people do
	asked  func() []string   // the addresses in RAFTCTL_ADDR
	dir    string            // where commands run

	// extraTime is how much longer than usual a command may take.
	extraTime time.Duration

	background func(command string)
	autopilot  bool // the first peers are seeds
	// onService makes the members run examples/kv, and not testdata/plain. The autopilot implies that.
	onService bool
}

// patience is how long a command may take to show what the guide says.
const patience = time.Minute

// follow does what the guide says.
func (d *drill) follow() {
	d.Helper()
	require.NotEmpty(d, d.script, "the manual has no such section")
	for i := 0; i < len(d.script); {
		translate := strings.NewReplacer(d.real...) // a step may add to d.real
		line := d.script[i]
		want := []string{}
		for i++; i < len(d.script) && !strings.HasPrefix(d.script[i], "$ ") &&
			!strings.HasPrefix(d.script[i], "# "); i++ {
			want = append(want, translate.Replace(d.script[i]))
		}
		if step, is := strings.CutPrefix(line, "# "); is {
			require.Contains(d, d.steps, step, "the drill can't do this step")
			d.Log(line)
			d.steps[step]()
			delete(d.steps, step)
			continue
		}
		command, is := strings.CutPrefix(line, "$ ")
		require.True(d, is, "what shows this? %s", line)
		command = translate.Replace(command)
		if member, is := strings.CutSuffix(command, " &"); is {
			d.Log(line)
			d.background(member)
			continue
		}
		d.shell(command, want)
	}
	require.Empty(d, d.steps, "the guide does not have these steps")
}

// shell runs a command, and looks for what it should print. Members that recover need a while, so
// it looks at them again until they have.
func (d *drill) shell(command string, want []string) {
	d.Helper()
	again, seen := command == "raftctl members", 0
	// These skip a group that is in an election, and say that they may be repeated.
	repeatable := regexp.MustCompile(`^raftctl (drain|rebalance)\b`).MatchString(command)
	for end := time.Now().Add(patience); ; {
		ctx, cancel := context.WithTimeout(d.Context(), patience+d.extraTime)
		c := exec.CommandContext(ctx, "sh", "-c", command)
		c.Dir = d.dir
		c.Env = append(d.env, "PATH="+d.bin+":"+os.Getenv("PATH"),
			remote.AddrVariable+"="+strings.Join(d.asked(), ","))
		out, err := c.CombinedOutput()
		cancel()
		if d.autopilot && strings.Contains(string(out), "when the other change is complete") {
			require.True(d, time.Now().Before(end), "%s", out)
			continue // as the guide says
		}
		missing := ""
		if len(want) == 0 && err != nil {
			missing = "success"
		}
		for _, text := range want {
			pattern := strings.ReplaceAll(regexp.QuoteMeta(text), `\.\.\.`, ".*")
			if !regexp.MustCompile(pattern).Match(out) {
				missing = text
			}
		}
		if missing == "" {
			// The members are asked at the same moment, so one may answer from before a change that
			// another one has seen. The second time all have.
			seen++
			if again && seen < 2 {
				continue
			}
			d.Logf("$ %s\n%s", command, out)
			return
		}
		seen = 0
		if (!again && !repeatable) || time.Now().After(end) {
			require.Failf(d, "not what the guide says", "$ %s\n%s%v\nit lacks: %s", command, out, err,
				missing)
		}
		time.Sleep(20 * time.Millisecond) // leave the processors to the members
	}
}

// processes is a group of members of a key-value store: testdata/plain or examples/kv.
type processes struct {
	*drill
	secure  bool // with the certificates in tls/ID
	peers   string
	flags   []string // further ones of the members that start from now on
	members map[string]*process
}

type process struct {
	*launch.Process // its latest run
	raft, http      string
}

func newProcess(t testing.TB) *process {
	return &process{raft: launch.Addr(t), http: launch.Addr(t)}
}

// newProcesses prepares members n1 to n5, and starts none.
func newProcesses(d *drill) *processes {
	d.dir = d.TempDir()
	g := &processes{drill: d, members: map[string]*process{}}
	d.real = []string{"/data/", g.dir + "/", "/backups", g.dir + "/backups", "/var/tmp/", g.dir + "/"}
	for i := range 5 {
		id := fmt.Sprint("n", i+1)
		m := newProcess(d)
		g.members[id] = m
		d.real = append(d.real, fmt.Sprintf("10.0.0.%d:7000", i+1), m.raft,
			fmt.Sprintf("10.0.0.%d:8080", i+1), m.http, fmt.Sprintf("10.0.0.%d", i+1), "127.0.0.1")
		if i < 3 {
			g.peers += "," + id + "=" + m.raft
		}
	}
	secret := base64.StdEncoding.EncodeToString([]byte(":secret"))
	d.env = append(d.env, "KV_PASSWORD=secret", "QUEUE_PASSWORD=secret", "TENANTS_PASSWORD=secret",
		remote.HeaderVariable+"=Authorization: Basic "+secret)
	g.ask("n1", "n2", "n3")
	return g
}

// ask sets whom raftctl asks.
func (g *processes) ask(ids ...string) {
	g.asked = func() (addrs []string) {
		for _, id := range ids {
			addrs = append(addrs, "http://"+g.members[id].http+"/raft")
		}
		return addrs
	}
}

func (g *processes) data(id string) string { return filepath.Join(g.dir, id) }

// start starts members, and waits until they answer.
func (g *processes) start(ids ...string) {
	g.Helper()
	for _, id := range ids {
		g.spawn(id)
	}
	g.await("status", ids...)
}

// await waits until the probe of each member succeeds.
func (g *processes) await(probe string, ids ...string) {
	g.Helper()
	for _, id := range ids {
		require.Eventually(g, func() bool {
			r, err := http.Get("http://:secret@" + g.members[id].http + "/raft/" + probe)
			if err == nil {
				r.Body.Close()
			}
			return err == nil && r.StatusCode == http.StatusOK
		}, patience, 10*time.Millisecond, "%s of %s", probe, id)
	}
}

// spawn starts the process of a member, with the flags that it always has.
func (g *processes) spawn(id string) {
	g.Helper()
	m := g.members[id]
	args := []string{"--id", id, "--peers", g.peers[1:], "--addr", m.raft, "--http", m.http,
		"--dir", g.data(id)}
	if g.autopilot {
		seeds := regexp.MustCompile(`n\d=`).ReplaceAllString(g.peers[1:], "")
		args = append(args, "--peers=", "--seeds", seeds, "--admit=n*", "--bootstrap")
	}
	args = append(args, g.flags...)
	if g.secure {
		args = append(args, "--tls", filepath.Join(g.dir, "tls", id))
	}
	program := "plain"
	if g.autopilot || g.onService {
		program, args = "kv", slices.Insert(args, 0, "member", "--plain-http")
	}
	g.run(id, exec.Command(filepath.Join(g.bin, program), args...))
}

// run starts the process of a member.
func (g *processes) run(id string, c *exec.Cmd) {
	g.Helper()
	c.Env, c.Dir = g.env, g.dir
	g.members[id].Process = launch.Start(g, id, c)
}

// kill ends members like a loss of power, but for what the system still writes.
func (g *processes) kill(ids ...string) {
	g.Helper()
	for _, id := range ids {
		require.False(g, g.members[id].Ended(), "%s has ended by itself", id)
		g.members[id].Kill()
	}
}

func (g *processes) lose(ids ...string) {
	g.Helper()
	for _, id := range ids {
		require.NoError(g, os.RemoveAll(g.data(id)))
	}
}

// put writes through a member, until that succeeds.
func (g *processes) put(id, key, value string) {
	g.Helper()
	require.Eventually(g, func() bool {
		text, err := g.do(http.MethodPut, id, key, value)
		return err == nil && text != ""
	}, patience, 10*time.Millisecond)
}

func (g *processes) do(method, id, key, value string) (string, error) {
	r, err := http.NewRequestWithContext(g.Context(), method,
		"http://"+g.members[id].http+"/kv/"+key, strings.NewReader(value))
	if err != nil {
		return "", err
	}
	response, err := http.DefaultClient.Do(r)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if err == nil && response.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %s", response.Status, text)
	}
	return string(text), err
}

// awaitCopy waits until the leader knows that a member has the whole log on its disk.
func (g *processes) awaitCopy(id string) {
	g.Helper()
	c := clientWith(g, "--addr", strings.Join(g.asked(), ","), "--header", "Authorization: Bearer secret")
	require.Eventually(g, func() bool {
		v, err := c.Look(g.Context())
		if err != nil || v.Best().Role != "leader" {
			return false
		}
		return v.Best().MemberWith(raft.PeerID(id)).Durable == v.Best().Log.Last
	}, patience, 10*time.Millisecond)
}

// has requires that a member returns this value.
func (g *processes) has(id, key, value string) {
	g.Helper()
	got := ""
	require.Eventually(g, func() (done bool) {
		var err error
		got, err = g.do(http.MethodGet, id, key, "")
		return err == nil
	}, patience, 10*time.Millisecond)
	require.Equal(g, value, got)
}

// says waits until a member has logged a text.
func (g *processes) says(id, text string) {
	g.Helper()
	g.members[id].AwaitLog(regexp.QuoteMeta(text))
}
