// Package history tests what acts for an operator, as the simulator tests the protocol. From a seed
// it draws a history: machines come, go, move and fail, and commands are given, interrupted and run
// at once. It plays that on real members in virtual time, and checks what the manual promises.
//
// Three things are kept apart. The operations (listed in operations.go) know a [System] only by its
// interface. Each checker (check_*.go) has one promise, and goes by what callers were told and what
// the machines really do, never by a verdict of the system. The systems are in the tests.
//
// A seed fixes the operations and their pauses. It does not fix the order of goroutines or the
// members' random timeouts, so a failure may need several runs to show again.
package history

import (
	"context"
	"fmt"
	"time"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
	"github.com/jraft-go/jraft/typed"
)

// System is a deployment under test. Its members have an election timeout of one second. Do, Member
// and Holds are called concurrently with all methods.
type System interface {
	// Traits is asked once, before the first machine boots.
	Traits() Traits
	// Network returns what connects the members. The history delays and cuts its links.
	Network() *transport.Network

	// Boot starts the process of a machine, with whatever its disk has.
	Boot(Machine) error
	// Halt ends a process, gracefully or without a word to the others.
	Halt(id raft.PeerID, graceful bool)
	// Wipe empties the disk of a halted machine.
	Wipe(raft.PeerID)
	// Found begins a group on machines that run.
	Found(g raft.GroupID, voters []raft.PeerID) error
	// Do carries out a command. nil means "done".
	Do(context.Context, Command) error

	// Member returns the member of a group on a machine, or nil.
	Member(raft.PeerID, raft.GroupID) *node.Node
	// Holds reports whether a machine runs, and has data of a group.
	Holds(raft.PeerID, raft.GroupID) bool
	// Obstacle returns what a running machine of an unattended system says that it waits for.
	Obstacle(raft.PeerID) string
}

// Traits says which operations a system takes, and what it must arrive at.
type Traits struct {
	// Unattended: there is one group, which every machine joins, and which mends itself. The only
	// command is Drain. Otherwise there are several groups, and nothing changes without a command.
	Unattended bool
	// Directed: the system is a [Directed] one.
	Directed bool
	// Atomic: the system is an [Atomic] one, and has that option in this history.
	Atomic bool
	Voters int // that each group should have
}

// Program is the application on the machines. A system must run it, so that the checkers see what
// the members do.
type Program interface {
	// StateMachine returns the state machine for a member that is about to start.
	StateMachine(raft.PeerID, raft.GroupID) fsm.StateMachine
	// Deleted is told when the system has deleted the data of a replica.
	Deleted(raft.PeerID, raft.GroupID)
	// Receive is where a [Directed] system delivers the feeds of its groups.
	Receive(ctx context.Context, name raft.GroupID, events []typed.Event[Event]) error
}

// Machine is the settings of one process.
type Machine struct {
	ID         raft.PeerID
	Zone, Addr string
	Version    uint32
}

// Verb is the kind of a [Command].
type Verb string

// The commands. Each is planned and run, as with raftctl's --yes.
const (
	Drain       Verb = "drain"
	Retire      Verb = "retire"
	Rebalance   Verb = "rebalance"
	Move        Verb = "move-replica"
	Create      Verb = "create-group"     // through the machine From
	Delete      Verb = "delete-group"     // likewise, in a [Directed] system
	DeleteByAPI Verb = "Node.DeleteGroup" // on the member From

	// Only a [Directed] system takes these, through the machine From.
	Restore Verb = "restore" // of the group with a name, whether it exists or not
	Pause   Verb = "pause"
	Resume  Verb = "resume"
	Adopt   Verb = "adopt"       // all groups that the directory does not list
	Discard Verb = "Host.Remove" // of the replica there
)

// Command is what an operator asks for.
type Command struct {
	Verb     Verb
	Group    raft.GroupID
	From, To raft.PeerID
	Named    []raft.PeerID // the machines that the operator talks to
	// Hesitation passes between the plan and its run.
	Hesitation time.Duration
	// Flaky: requests and answers get lost, and some requests arrive up to [MaxDelay] late.
	Flaky bool
	Seed  uint64 // for those faults

	Replica raft.GroupID // the id of the group whose replica to discard
	Backup  []byte       // to restore
	source  *call        // that has returned it

	// Hold makes a restore hold the group. Deliver makes the deletion of a [Directed] system wait for deliveries instead
	// of discarding events. A command that has failed is repeated without them.
	Hold, Deliver bool
}

// MaxDelay is how long after the end of a command its last request may arrive.
const MaxDelay = 5 * time.Second

// String returns the command in one line.
func (c Command) String() string {
	text := string(c.Verb)
	for _, word := range []string{string(c.Group), string(c.Replica), string(c.From), string(c.To)} {
		if word != "" {
			text += " " + word
		}
	}
	if c.Hesitation > 0 {
		text += fmt.Sprintf(" (run after %v)", c.Hesitation)
	}
	if c.Hold {
		text += " (hold)"
	}
	if c.Deliver {
		text += " (deliver first)"
	}
	if c.Flaky {
		text += " (flaky)"
	}
	return fmt.Sprint(text, " at ", c.Named)
}
