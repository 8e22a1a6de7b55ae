package main

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/launch"
)

// A step is a command of the tutorial, and lines that it must print. In those, ... stands for any
// text.
type step struct {
	machine string // empty: the workstation
	line    string
	want    []string
}

var (
	consoleBlock = regexp.MustCompile("(?s)```console\n(.*?)\n```")
	prompt       = regexp.MustCompile(`^([n\d,]*)\$ (.*)`)
)

func stepsOf(page string) (steps []step) {
	for _, block := range consoleBlock.FindAllStringSubmatch(page, -1) {
		for line := range strings.SplitSeq(block[1], "\n") {
			if m := prompt.FindStringSubmatch(line); m != nil {
				for machine := range strings.SplitSeq(m[1], ",") {
					steps = append(steps, step{machine: machine, line: m[2]})
				}
			} else {
				last := &steps[len(steps)-1]
				last.want = append(last.want, line)
			}
		}
	}
	return steps
}

// A site stands in for the workstation and the machines of the tutorial. They share a working
// directory. Each has its own ports on loopback, its own variables and its own /var/lib/queue.
type site struct {
	*testing.T
	dir, bin string
	env      []string
	real     []string                   // pairs of what the page says, and what is used instead
	exports  map[string]string          // by machine, the commands that have set variables
	servers  map[string]*launch.Process // by machine, what was started last
}

func newSite(t *testing.T) *site {
	if _, err := exec.LookPath("curl"); err != nil || runtime.GOOS == "windows" {
		t.Skip("the tutorial needs curl and a Unix shell")
	}
	s := &site{T: t, dir: t.TempDir(), bin: t.TempDir(),
		exports: map[string]string{}, servers: map[string]*launch.Process{}}
	launch.Compile(t, "../../cmd/raftctl", filepath.Join(s.bin, "raftctl"), ".")
	for i := 1; i <= 5; i++ {
		host := fmt.Sprint("10.0.0.", i)
		s.real = append(s.real, host+":7000", launch.Addr(t), host+":8080", launch.Addr(t),
			host, "127.0.0.1")
	}
	// The default ports may be in use. The autopilot's pace follows the election timeout.
	addr, http := launch.Addr(t), launch.Addr(t)
	s.real = append(s.real, "127.0.0.1:8080", http, "go run ./examples/queue", "queue &")
	foreign := regexp.MustCompile(`^(QUEUE|RAFTCTL)_`)
	s.env = append(slices.DeleteFunc(os.Environ(), foreign.MatchString),
		"PATH="+s.bin+":"+os.Getenv("PATH"), "no_proxy=127.0.0.1",
		"QUEUE_ADDR="+addr, "QUEUE_HTTP="+http, "QUEUE_ELECTION_TIMEOUT=400ms")
	return s
}

// follow takes the chosen steps of a page.
func (s *site) follow(page string, chosen func(line string) bool) {
	steps := slices.DeleteFunc(stepsOf(page), func(st step) bool { return !chosen(st.line) })
	require.NotEmpty(s, steps)
	for _, st := range steps {
		s.Logf("%s$ %s", st.machine, st.line)
		data := filepath.Join(s.dir, "machines", st.machine)
		here := strings.NewReplacer(append(slices.Clip(s.real), "/var/lib/queue", data)...)
		for i := range st.want {
			st.want[i] = here.Replace(st.want[i])
		}
		st.line = here.Replace(st.line)
		switch {
		case strings.HasPrefix(st.line, "export "):
			s.exports[st.machine] += st.line + "\n"
		case st.line == "kill -9 $!":
			s.servers[st.machine].Kill()
		case strings.HasSuffix(st.line, " &"):
			cmd := s.shell(st.machine, "exec "+strings.TrimSuffix(st.line, " &"))
			s.servers[st.machine] = launch.Start(s, "queue "+st.machine, cmd)
			s.servers[st.machine].AwaitLog("service: listening")
		default:
			s.run(st)
		}
	}
}

func (s *site) shell(machine, line string) *exec.Cmd {
	cmd := exec.Command("sh", "-c", s.exports[machine]+line)
	cmd.Dir, cmd.Env = s.dir, s.env
	return cmd
}

// run repeats a command only where the reader would: raftctl while the group changes, and a request
// that was answered with 503 or 504. A wrong answer to a request fails the test at once.
func (s *site) run(st step) {
	launch.Await(s, st.line+" succeeds", func() error {
		out, err := s.shell(st.machine, st.line).CombinedOutput()
		if err = errors.Join(err, missing(string(out), st.want)); err == nil {
			if len(st.want) > 0 {
				s.Logf("%s", out)
			}
			return nil
		}
		err = fmt.Errorf("%w, after this output:\n%s", err, out)
		if !strings.HasPrefix(st.line, "raftctl ") && !strings.Contains(string(out), `"next":"repeat`) {
			s.Fatalf("%s: %v", st.line, err)
		}
		return err
	})
}

// missing returns an error unless the output has the wanted lines, in their order.
func missing(out string, want []string) error {
	for _, line := range want {
		pattern := strings.NewReplacer(`\.\.\.`, ".*", " ", " +").
			Replace(regexp.QuoteMeta(strings.Join(strings.Fields(line), " ")))
		at := regexp.MustCompile("(?m)^" + pattern + "$").FindStringIndex(out)
		if at == nil {
			return fmt.Errorf("there is no line %q", line)
		}
		out = out[at[1]:]
	}
	return nil
}
