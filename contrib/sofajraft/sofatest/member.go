package sofatest

import (
	"bufio"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"time"
)

// Options say how to start a [Member].
type Options struct {
	Addr string // 127.0.0.1:port; to sofa-jraft this is the member's identity
	// Peers is the initial configuration of the group, in sofa-jraft's notation, or "-" for a member that waits to be
	// added. It matters only while Dir is empty.
	Peers string
	Dir   string
	// Go starts a member of this library instead of a Java member. It runs the current executable in a new process,
	// which must call [Main] first.
	Go bool
	// More lists further settings as name=value: timeout (the election timeout in ms), snapshot (the interval in
	// seconds), and for Java any other setting of Peer.java.
	More []string
}

// LogFile is the name of the file in a member's directory to which it writes its log messages.
const LogFile = "log.txt"

// Member is a process with one member.
type Member struct {
	Options
	cmd   *exec.Cmd
	stdin io.WriteCloser
	ended chan struct{} // closed when the process has ended

	mu     sync.Mutex
	events []Event
	read   int           // how many events Await has consumed
	more   chan struct{} // closed when another event arrives
}

// Event is a line of JSON that a member prints. Which fields are set depends on the field Event.
type Event struct {
	Event, Op, Error, Cause, State, Leader, Peers string
	OK                                            bool
	Code                                          int
	Index, Count, Value, Applied, ReadIndex       int64
	Term, Failed, N                               int64
	Client, Sequence                              string
	Hash                                          string
}

// Start starts a member, and returns when it runs.
func Start(o Options) (*Member, error) {
	if !o.Go {
		if err := Ready(); err != nil {
			return nil, err
		}
	}
	if err := os.MkdirAll(o.Dir, 0o755); err != nil {
		return nil, err
	}
	m := &Member{Options: o, cmd: o.command(), ended: make(chan struct{}), more: make(chan struct{})}
	stdout, err := m.cmd.StdoutPipe()
	if err == nil {
		m.stdin, err = m.cmd.StdinPipe()
	}
	if err == nil {
		err = m.cmd.Start()
	}
	if err != nil {
		return nil, fmt.Errorf("start the member at %s: %w", o.Addr, err)
	}
	go m.listen(stdout)
	ready := func(e Event) bool { return e.Event == "ready" }
	if _, err := m.Await(2*time.Minute, ready); err != nil {
		m.Kill()
		return nil, err
	}
	return m, nil
}

// command returns the command that runs the member.
func (o *Options) command() *exec.Cmd {
	_, port, _ := strings.Cut(o.Addr, ":")
	args := append([]string{"member-" + port, port, cmp.Or(o.Peers, "-"), o.Dir}, o.More...)
	if o.Go {
		self, err := os.Executable()
		c := exec.Command(self, args...)
		c.Err = errors.Join(c.Err, err)
		c.Env = append(os.Environ(), memberVariable+"=1")
		return c
	}
	java := []string{"-Xmx384m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1",
		"-Dorg.slf4j.simpleLogger.logFile=" + filepath.Join(o.Dir, LogFile),
		"-Dorg.slf4j.simpleLogger.showDateTime=true",
		"-Dorg.slf4j.simpleLogger.dateTimeFormat=HH:mm:ss.SSS"}
	for _, p := range []string{"java.util", "java.lang", "java.nio", "sun.nio.ch"} {
		java = append(java, "--add-opens=java.base/"+p+"=ALL-UNNAMED")
	}
	target := filepath.Join(build.dir, "target")
	java = append(java, "-cp",
		filepath.Join(target, "jraftpeer.jar")+":"+filepath.Join(target, "lib")+"/*", "jraftpeer.Peer")
	return exec.Command("java", append(java, args...)...)
}

func (m *Member) listen(stdout io.Reader) {
	lines := bufio.NewScanner(stdout)
	for lines.Scan() {
		var e Event
		if json.Unmarshal(lines.Bytes(), &e) != nil {
			continue
		}
		m.mu.Lock()
		m.events = append(m.events, e)
		close(m.more)
		m.more = make(chan struct{})
		m.mu.Unlock()
	}
	_ = m.cmd.Wait() // the exit status does not matter
	close(m.ended)
}

// Await waits up to d for the member to print an event that satisfies the predicate, and returns that event. Earlier
// events are discarded.
func (m *Member) Await(d time.Duration, fits func(Event) bool) (Event, error) {
	timeout := time.After(d)
	for {
		m.mu.Lock()
		for m.read < len(m.events) {
			e := m.events[m.read]
			m.read++
			if fits(e) {
				m.mu.Unlock()
				return e, nil
			}
		}
		more := m.more
		m.mu.Unlock()
		select {
		case <-more:
		case <-m.ended:
			return Event{}, fmt.Errorf("the member at %s has ended; its log is %s", m.Addr,
				filepath.Join(m.Dir, LogFile))
		case <-timeout:
			return Event{}, fmt.Errorf("the member at %s did not print the expected event within %v; its "+
				"log is %s", m.Addr, d, filepath.Join(m.Dir, LogFile))
		}
	}
}

// Tell gives the member a command, and does not wait for the answer.
func (m *Member) Tell(command string) error {
	if _, err := io.WriteString(m.stdin, command+"\n"); err != nil {
		return fmt.Errorf("the member at %s: %w", m.Addr, err)
	}
	return nil
}

// Do gives the member a command, such as "add 5", "transfer 127.0.0.1:8081" or "snapshot", and
// returns its answer.
func (m *Member) Do(command string) (Event, error) {
	if err := m.Tell(command); err != nil {
		return Event{}, err
	}
	op, _, _ := strings.Cut(command, " ")
	return m.Await(time.Minute, func(e Event) bool {
		return e.Event == op || ((e.Event == "result" || e.Event == "error") && e.Op == op)
	})
}

// Status returns the member's role and the state of its counter.
func (m *Member) Status() (Event, error) { return m.Do("status") }

// Leads reports whether the member leads.
func (m *Member) Leads() bool {
	s, err := m.Status()
	return err == nil && s.State == "STATE_LEADER"
}

// Kill ends the process at once, as a crash does, and waits for its end.
func (m *Member) Kill() {
	_ = m.cmd.Process.Signal(syscall.SIGKILL) // it may have ended already
	<-m.ended
}

// Restart starts the member again, from its directory.
func (m *Member) Restart() (*Member, error) { return Start(m.Options) }
