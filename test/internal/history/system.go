// Package history tests the automation that acts for an operator, as the simulator tests the protocol. From a seed it
// generates a history: machines are added, removed and moved, and they fail, while commands are given, interrupted and
// run concurrently. It plays that history on real members in virtual time, and checks the manual's guarantees.
//
// The package has three separate parts. The operations (listed in operations.go) know a [System] only by its
// interface. Each checker (check_*.go) checks one guarantee, using the answers that callers got and the machines' real
// state, but never the system's own health verdict. The tests implement the systems.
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
	// Halt stops a process, either gracefully or as in a crash.
	Halt(id raft.PeerID, graceful bool)
	// Wipe empties the disk of a halted machine.
	Wipe(raft.PeerID)
	// Found bootstraps a group on running machines.
	Found(g raft.GroupID, voters []raft.PeerID) error
	// Do runs a command, and returns nil if the command has completed.
	Do(context.Context, Command) error

	// Member returns the member of a group on a machine, or nil.
	Member(raft.PeerID, raft.GroupID) *node.Node
	// Holds reports whether a machine runs, and has data of a group.
	Holds(raft.PeerID, raft.GroupID) bool
	// Obstacle returns what a running machine of an unattended system says that it waits for.
	Obstacle(raft.PeerID) string
}

// Traits says which operations a system supports, and which state it must reach.
type Traits struct {
	// Unattended means that there is one group, which every machine joins, and which repairs itself. The only command
	// is Drain. If neither Unattended nor Directed is set, there are several groups, and nothing changes without a
	// command.
	Unattended bool
	// Directed means that the system implements [Directed].
	Directed bool
	// Atomic means that the system implements [Atomic], and uses typed.Atomic in this history.
	Atomic bool
	// Voters is the number of voters that each group should have.
	Voters int
}

// Program is the application on the machines. A system must run it, so that the checkers see what
// the members do.
type Program interface {
	// StateMachine returns the state machine for a member that is about to start.
	StateMachine(raft.PeerID, raft.GroupID) fsm.StateMachine
	// Deleted is called when the system has deleted the data of a replica.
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
	Create      Verb = "create-group"     // sent through the machine From
	Delete      Verb = "delete-group"     // sent through the machine From in a [Directed] system
	DeleteByAPI Verb = "Node.DeleteGroup" // called on the member From

	// Only a [Directed] system takes these, through the machine From.
	Restore Verb = "restore" // restores the named group, whether it exists or not
	Pause   Verb = "pause"
	Resume  Verb = "resume"
	Adopt   Verb = "adopt"       // adopts all groups that the directory group does not list
	Discard Verb = "Host.Remove" // removes Command.Replica from the machine From
)

// Command is what an operator asks for.
type Command struct {
	Verb     Verb
	Group    raft.GroupID
	From, To raft.PeerID
	Named    []raft.PeerID // the machines that the operator talks to
	// Hesitation is the delay between planning the command and running the plan.
	Hesitation time.Duration
	// Flaky makes some requests and answers get lost, and some requests arrive up to [MaxDelay] late.
	Flaky bool
	Seed  uint64 // seeds the faults of Flaky

	Replica raft.GroupID // the group ID of the replica to discard
	Backup  []byte       // the backup to restore
	source  *call        // the call that returned Backup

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
