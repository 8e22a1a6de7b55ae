package rafttest

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/internal/callerr"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// waitLimit is the timeout, in virtual time, for anything that the test waits for.
const waitLimit = time.Minute

// Group is a Raft group for tests. Its members run in one process, with simulated disks, a simulated network, and the
// fake clock of [testing/synctest].
type Group struct {
	t testing.TB
	settings

	network *transport.Network
	members []*member
	journal journal
	queries queries
	panics  refusedPanics
	// delayed, if set by SameState, detects state machines that read the clock. It replays the log at the end of the
	// test, at a much later fake time.
	delayed    *delayedReplay
	canSetZone bool
	// isRepeatable is true if crypto/rand is seeded, and only one goroutine runs at a time.
	isRepeatable bool
	// applied are the commands that the test has passed to Apply.
	applied [][]byte
	// replay is appended to failure messages, and says how to repeat the last call of Chaos.
	replay string
	// checked is how many log entries had been applied at the last call of SameState.
	checked int
	// empty is the state of a new state machine, captured before any member started.
	empty string
	// noted contains the warnings that this test has already logged, so that none is logged twice.
	noted notes
}

// settings are the state machine factory and the Options of a test.
type settings struct {
	machine func() fsm.StateMachine
	options func(*node.Options) // set by WithOptions, or nil
	// command generates random commands. It is nil unless the test uses WithCommands.
	command  func(*rand.Rand) []byte
	state    func(machine fsm.StateMachine) any // set by WithState, or nil
	model    func() Model                       // set by WithModel, or nil
	sessions bool                               // set by WithSessions
	strict   bool                               // set by WithStrictChecks
	// databases is nil unless the test uses NewDurable.
	databases *databases
}

// Option changes how a group is tested.
type Option func(*settings)

// WithOptions lets f change the options of each member before it starts, for instance to set a Logger or the interval
// between snapshots. The default interval is only 50 commands, so that even short tests make restarted and lagging
// members restore snapshots.
func WithOptions(f func(o *node.Options)) Option { return func(s *settings) { s.options = f } }

// WithCommands sets the function that generates the commands for [Group.Chaos] and [Simulate]. The commands must
// depend only on r. By default Chaos repeats, in random order, the commands that the test has given to [Group.Apply],
// or, if there are none, all commands that the group has applied.
//
// Let the commands refer to few things, such as three keys and two clients. Commands with random IDs mostly refer to
// something that does not exist, and then they test little. To see which code no command has reached, run go test with
// -coverprofile.
func WithCommands(f func(r *rand.Rand) []byte) Option { return func(s *settings) { s.command = f } }

// WithState says what must be equal if two state machines have the same state. By default that is
// what they save in a snapshot, byte by byte. Use it if equal states may be saved differently, for
// instance by encoding/gob, which writes maps in random order:
//
//	rafttest.WithState(func(m fsm.StateMachine) any { return m.(*bank).accounts })
//
// Values are compared as [reflect.DeepEqual] does, but nil and empty maps and slices are equal, and
// functions, channels and locks don't matter. With this option, the answers of typed queries may
// change at a restart. Two snapshots are compared by restoring them.
func WithState(f func(machine fsm.StateMachine) any) Option {
	return func(s *settings) { s.state = f }
}

// Model returns an error if the result of a command is wrong, and nil otherwise. It is called for all commands in log
// order, and keeps its own state, for example in the variables of a closure.
type Model func(e raft.Entry, result any) error

// WithModel checks the result of every command against a reference model. The model is usually the simplest code that
// behaves like the state machine, or an older version of the state machine. f may be called many times, and must return
// a new model each time.
//
// The library guarantees that each command takes effect between its call and its return, in log order. So if the model
// accepts the results in that order, they are linearizable.
func WithModel(f func() Model) Option { return func(s *settings) { s.model = f } }

// New starts a group of members n1, n2 and so on. It must be called within [synctest.Test], with the t of the inner
// function. The members are stopped when the test ends. Until then only one goroutine runs at a time, and crypto/rand
// returns the same numbers in each run, so that failures can be repeated. Neither applies in a parallel test.
//
// The function machine returns an empty state machine; for package typed, pass App.NewMachine. Each member gets a new
// state machine whenever it starts, and [Group.SameState] creates more. If a state machine has the method
// Close() error, it is called when the machine is no longer used. A Close without a result is left to the test. Members use
// all optional interfaces of a state machine except [fsm.Durable], which needs [NewDurable].
func New(t testing.TB, members int, machine func() fsm.StateMachine, opts ...Option) *Group {
	t.Helper()
	if !inBubble(t) {
		t.Fatal("rafttest: New needs virtual time. Call it within synctest.Test, with the t of the " +
			"inner function:\n\n\tsynctest.Test(t, func(t *testing.T) {\n" +
			"\t\tg := rafttest.New(t, 3, ...)\n\t\t...\n\t})\n")
	}
	g := &Group{t: t, settings: settings{machine: machine}, network: transport.NewNetwork(1)}
	g.isRepeatable, g.canSetZone = makeRepeatable(t), canSetTimeZone(t)
	watchdog.tests.Add(1)
	t.Cleanup(func() { watchdog.tests.Add(-1) })
	g.journal.sessions = map[raft.LogID]bool{}
	for _, o := range opts {
		o(&g.settings)
	}
	c := g.checker()
	g.empty = c.begin().begun
	c.close()
	for i := range members {
		g.members = append(g.members, newMember(g, raft.PeerID(fmt.Sprintf("n%d", i+1))))
	}
	g.resetLinks()
	t.Cleanup(g.stop)
	g.Restart()
	return g
}

// inBubble reports whether both t and the calling goroutine belong to a synctest bubble.
func inBubble(t testing.TB) (yes bool) {
	defer func() { _ = recover() }() // synctest.Wait panics outside a bubble
	synctest.Wait()
	yes = true
	// t must come from synctest.Test, or Cleanup would stop the members too late. Such a t panics in Deadline, so the
	// function recovers and returns true.
	if t, ok := t.(interface{ Deadline() (time.Time, bool) }); ok {
		_, outside := t.Deadline()
		yes = !outside
	}
	return yes
}

// Node returns a member's node, for calls that Group has no method for. It returns nil while the member is down, and a
// new node after a restart.
func (g *Group) Node(id raft.PeerID) *node.Node {
	g.t.Helper()
	return g.member(id).node
}

// Machine returns a member's current state machine. A restart replaces the state machine, so call Machine again
// afterwards. After [Group.SameState], the state machine may be read without a lock until another command is applied.
func (g *Group) Machine(id raft.PeerID) fsm.StateMachine {
	g.t.Helper()
	return g.member(id).observer.machine
}

// Leader returns the leader that a majority follows. It waits up to a minute of virtual time for such a leader, and
// then fails the test.
func (g *Group) Leader() raft.PeerID {
	g.t.Helper()
	var lead raft.PeerID
	g.wait("there is no leader", func() bool {
		for _, m := range g.running() {
			if m.node.Status().Role != node.Leader {
				continue
			}
			// Confirm the leadership with a linearizable read. A partitioned member may still believe that it is the
			// leader, but it can't complete such a read.
			ctx, cancel := context.WithTimeout(context.Background(), time.Second)
			_, err := m.node.Read(ctx)
			cancel()
			if err == nil && m.node.Status().Role == node.Leader {
				lead = m.id
				return true
			}
		}
		return false
	})
	return lead
}

// Apply applies a command on the leader, and returns the result of the leader's state machine. It
// waits for a leader, and fails the test if the command can't be applied.
func (g *Group) Apply(cmd []byte) any {
	g.t.Helper()
	g.applied = append(g.applied, slices.Clone(cmd))
	shown := func() string { return commandText(g.members[0].observer.machine, cmd) }
	var refusal error
	for range 10 {
		ctx, cancel := context.WithTimeout(context.Background(), waitLimit)
		lead := g.Leader()
		r, err := g.Node(lead).Apply(ctx, cmd)
		cancel()
		if err == nil {
			return r.Value
		}
		if p, panicked := errors.AsType[*callerr.Panic](err); panicked {
			// The error omits the panic's value, and the member's status may not have it yet.
			err = fmt.Errorf("%w\n  %v", err, p.Cause)
		}
		if raft.OutcomeOf(err) != raft.NotAppended || errors.Is(err, callerr.ErrFinal) || ctx.Err() != nil {
			g.fail("%s can't apply %s: %v%s", lead, shown(), err, g.describe())
		}
		refusal = err
	}
	g.fail("every attempt to apply %s was refused: %v%s", shown(), refusal, g.describe())
	return nil
}

func (g *Group) member(id raft.PeerID) *member {
	g.t.Helper()
	for _, m := range g.members {
		if m.id == id {
			return m
		}
	}
	g.fail("there is no member %q: they are n1 to n%d", id, len(g.members))
	return nil
}

func (g *Group) running() (all []*member) {
	for _, m := range g.members {
		if m.node != nil {
			all = append(all, m)
		}
	}
	return all
}

// wait polls until ok returns true. After waitLimit it fails the test with problem as the message.
func (g *Group) wait(problem string, ok func() bool) {
	g.t.Helper()
	for end := time.Now().Add(waitLimit); !ok(); time.Sleep(5 * time.Millisecond) {
		if time.Now().After(end) {
			g.fail("waited %v: %s%s", waitLimit, problem, g.describe())
		}
	}
}

// describe returns a status line for each member, which also names any state machine call that is stuck.
func (g *Group) describe() string {
	var b strings.Builder
	isExplained := false
	for _, m := range g.members {
		fmt.Fprintf(&b, "\n  %s ", m.id)
		if m.node == nil {
			b.WriteString("is down; Restart starts it")
			continue
		}
		s := m.node.Status()
		fmt.Fprintf(&b, "is %v in term %d and has applied entry %d", s.Role, s.Term, s.Applied)
		if s.Fault != nil {
			// Keep only the first line of the error, because a stack trace may follow.
			cause, _, _ := strings.Cut(s.Fault.Error(), "\n")
			fmt.Fprintf(&b, "; it has failed: %s", cause)
		}
		if c := m.observer.call.Load(); c != nil && time.Since(c.begun) > time.Second {
			fmt.Fprintf(&b, "; its state machine has not returned from %s for %v: it must not wait for "+
				"the node, for other members or for clients", c.what, time.Since(c.begun).Round(time.Second))
			isExplained = true
		}
	}
	// A member also runs a typed command before it proposes that command, and the observer does not see that call.
	if stack := waitingMethod(); stack != "" && !isExplained {
		b.WriteString("\nA command or a query has not returned: it must not wait for the node, for other members or for " +
			"clients\n" + stack)
	}
	return b.String()
}

// fail fails the test at once, and appends how to repeat the run.
func (g *Group) fail(format string, args ...any) {
	g.t.Helper()
	g.t.Fatal("rafttest: " + fmt.Sprintf(format, args...) + g.replay)
}

// stop runs the final checks after stopping all members, because synctest requires every goroutine to exit.
func (g *Group) stop() {
	running := g.running()
	for _, m := range running {
		m.kill()
	}
	for _, m := range running {
		if !m.reboot() {
			g.t.Errorf("rafttest: %s does not stop, so the bubble can't end:%s", m.id, g.describe())
		}
	}
	for _, m := range g.members {
		if err := os.RemoveAll(m.tempDir); err != nil {
			g.t.Errorf("rafttest: %v", err)
		}
	}
	if !g.t.Failed() {
		g.checkSessions()
		g.checkSlips()
	}
	g.reportPanics()
	if g.t.Failed() {
		g.delayed.close()
	} else if mistake := g.delayed.finish(); mistake != "" {
		g.t.Errorf("rafttest: %s%s", mistake, g.replay)
	}
	if g.delayed != nil && g.delayed.found == hangs {
		g.t.Log("rafttest: the log is replayed once more after the test, and a state machine does not return from that replay. " +
			"It probably waits for a goroutine that has ended with the test. End that goroutine in the state machine's method " +
			"Close() error, or in a cleanup function that is registered before the group is created")
	}
	if left := leftBehind(); left != "" {
		// Don't fail the test for leftover goroutines, because a cleanup function that runs later may still stop them.
		// If none does, synctest fails the test, and this log line explains why.
		g.t.Log("rafttest: all members have stopped, but other goroutines are still there. If this " +
			"test ends with \"deadlock: main bubble goroutine has exited\", it is because of them. Stop " +
			"those of a state machine in its method Close() error, and others before the test returns. A Close without " +
			"that result is not called:" + left)
	}
}

// short returns a command as it is shown in messages.
func short(cmd []byte) string {
	const most = 120
	if len(cmd) > most {
		return fmt.Sprintf("%s... (%d bytes)", quoted(string(cmd[:most])), len(cmd))
	}
	return quoted(string(cmd))
}

// quoted quotes s. It prefers backquotes if s contains double quotes, so that JSON stays readable.
func quoted(s string) string {
	if strings.Contains(s, `"`) && strconv.CanBackquote(s) {
		return "`" + s + "`"
	}
	return strconv.Quote(s)
}
