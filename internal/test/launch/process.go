package launch

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"
)

// Process is one run of a program.
type Process struct {
	Stdin  io.WriteCloser
	Stdout *bufio.Reader // nil unless the process is from [StartPiped]

	t       testing.TB
	name    string
	logFile string
	cmd     *exec.Cmd
	ended   chan struct{}
	// exit is the result of cmd.Wait. It may be read once the channel p.ended is closed.
	exit error
}

// Self returns a command that runs the test binary, with these additions to the environment.
func Self(env []string, args ...string) *exec.Cmd {
	program, err := os.Executable()
	cmd := exec.Command(program, args...)
	cmd.Env, cmd.Err = append(os.Environ(), env...), errors.Join(cmd.Err, err)
	return cmd
}

// Rerun returns a command that runs only the test t, with these additions to the environment.
func Rerun(t testing.TB, env ...string) *exec.Cmd {
	pattern := strings.ReplaceAll(regexp.QuoteMeta(t.Name()), "/", "$/^")
	return Self(env, "-test.run=^"+pattern+"$")
}

// Start starts cmd. Its standard output and standard error go to the process's log, unless they are set in cmd. The
// name identifies the process in messages.
func Start(t testing.TB, name string, cmd *exec.Cmd) *Process {
	t.Helper()
	p := &Process{t: t, name: name, cmd: cmd, ended: make(chan struct{}),
		logFile: filepath.Join(t.TempDir(), "log")}
	log, err := os.Create(p.logFile)
	p.must(err)
	defer log.Close()
	if cmd.Stdout == nil {
		cmd.Stdout = log
	}
	if cmd.Stderr == nil {
		cmd.Stderr = log
	}
	p.Stdin, err = cmd.StdinPipe()
	p.must(err)
	started := make(chan error)
	go p.run(started)
	p.must(<-started)
	t.Cleanup(p.finish)
	return p
}

// StartPiped is [Start] for a process whose standard output the test reads. All that the process
// has written can still be read after it has ended.
func StartPiped(t testing.TB, name string, cmd *exec.Cmd) *Process {
	t.Helper()
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatalf("%s: %v", name, err)
	}
	defer w.Close()
	t.Cleanup(func() { _ = r.Close() })
	cmd.Stdout = w
	p := Start(t, name, cmd)
	p.Stdout = bufio.NewReader(r)
	return p
}

// starting is held while a process is being started, and while checkFree probes a port. Otherwise the child could
// inherit the probe's listener, and keep the port busy.
var starting sync.Mutex

func (p *Process) run(started chan<- error) {
	// On Linux, the child is killed when the thread that started it ends. So keep this thread until the child exits.
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	endWithThread(p.cmd)
	starting.Lock()
	err := p.cmd.Start()
	starting.Unlock()
	started <- err
	if err == nil {
		p.exit = p.cmd.Wait()
		close(p.ended)
	}
}

// shownLines is the number of lines from the end of each log that a failed test prints.
const shownLines = 60

func (p *Process) finish() {
	state := "was running"
	if p.Ended() {
		state = "had ended with " + p.cmd.ProcessState.String()
	}
	p.Kill()
	if log := p.Log(); p.t.Failed() && log != "" {
		lines := strings.Split(strings.TrimSpace(log), "\n")
		p.t.Logf("%s %s; its log ends with:\n%s", p.name, state,
			strings.Join(lines[max(0, len(lines)-shownLines):], "\n"))
	}
}

func (p *Process) must(err error) {
	p.t.Helper()
	if err != nil {
		p.t.Fatalf("%s: %v", p.name, err)
	}
}

// Pid returns the id of the process.
func (p *Process) Pid() int { return p.cmd.Process.Pid }

// Ended reports whether the process has ended.
func (p *Process) Ended() bool {
	select {
	case <-p.ended:
		return true
	default:
		return false
	}
}

// Wait waits for the process to end, and returns an error unless its exit code is 0. After
// [Patience] it kills the process.
func (p *Process) Wait() error {
	select {
	case <-p.ended:
		return p.exit
	case <-time.After(Patience):
		p.Kill()
		return fmt.Errorf("%s did not end within %v, and was killed", p.name, Patience)
	}
}

// Kill ends the process at once, if it still runs, and waits until it is gone.
func (p *Process) Kill() {
	_ = p.cmd.Process.Kill() // fails if the process has ended
	<-p.ended
}

// Stop sends SIGTERM, and requires a graceful shutdown with exit code 0.
func (p *Process) Stop() {
	p.t.Helper()
	p.signal(syscall.SIGTERM)
	if err := p.Wait(); err != nil {
		p.t.Fatalf("graceful shutdown of %s: %v", p.name, err)
	}
}

// Freeze suspends the process. Its connections stay open.
func (p *Process) Freeze() {
	p.t.Helper()
	p.signal(freeze)
}

// Thaw lets a frozen process go on.
func (p *Process) Thaw() {
	p.t.Helper()
	p.signal(thaw)
}

// Signal sends a signal. Unlike Stop, Freeze and Thaw, it may be called from any goroutine.
func (p *Process) Signal(s os.Signal) error { return p.cmd.Process.Signal(s) }

func (p *Process) signal(s os.Signal) {
	p.t.Helper()
	NeedSignals(p.t)
	p.must(p.Signal(s))
}

// NeedSignals skips the test on a system where processes can't be stopped or frozen.
func NeedSignals(t testing.TB) {
	t.Helper()
	if freeze == nil {
		t.Skipf("sends signals to processes, which %s can't do", runtime.GOOS)
	}
}

// Log returns what the process has logged so far.
func (p *Process) Log() string {
	text, err := os.ReadFile(p.logFile)
	if err != nil {
		p.t.Errorf("the log of %s: %v", p.name, err)
	}
	return string(text)
}

// AwaitLog waits until the log matches a regular expression, and returns the match and its groups.
func (p *Process) AwaitLog(pattern string) (match []string) {
	p.t.Helper()
	wanted := regexp.MustCompile(pattern)
	Await(p.t, fmt.Sprintf("%s logs %q", p.name, pattern), func() error {
		ended := p.Ended() // check first, so that the log of an ended process is read completely
		match = wanted.FindStringSubmatch(p.Log())
		if match != nil {
			return nil
		}
		if ended {
			p.t.Errorf("%s has ended with %v", p.name, p.cmd.ProcessState)
		}
		return errors.New("the log has no match")
	})
	return match
}
