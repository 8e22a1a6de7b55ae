// Package history runs randomized tests of automated operations, such as draining and rebalancing machines. From a seed
// it generates a scenario, called a history. In it, machines are added, removed, moved and crashed, while operator
// commands run concurrently and get interrupted. The scenario runs on real members in virtual time, and is checked
// against the guarantees in the manual.
//
// There are three separate parts. The operations (operations.go) act on the deployment under test only through the
// [System] interface. Each checker (check_*.go) verifies one guarantee from the clients' results and the machines' real
// state, and never trusts the system's own health report. The tests provide the implementations of System.
//
// A seed determines the operations and the pauses between them. It does not determine goroutine scheduling or the
// members' random timeouts, so reproducing a failure may take several runs.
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

// System is a deployment under test. Its election timeout is one second. The methods Do, Member and Holds must be safe
// to call concurrently with any method.
type System interface {
	// Traits describes the system's capabilities. It is called once, before the first machine boots.
	Traits() Traits
	// Network returns the simulated network between the members, so that the test can delay and cut its links.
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
	// Holds reports whether the given machine is running and stores data of the given group.
	Holds(raft.PeerID, raft.GroupID) bool
	// Obstacle asks a running machine why automatic repair is blocked. It returns "" if the machine gives no reason.
	// Only systems with [Traits].Unattended are asked.
	Obstacle(raft.PeerID) string
}

// Traits describes the capabilities and the expected behavior of a system under test.
type Traits struct {
	// Unattended is true if all machines form a single group that repairs itself. Its only operator command is [Drain].
	// A system that sets neither Unattended nor Directed has several manually managed groups.
	Unattended bool
	// Directed is true if the system is a cluster that places and repairs its groups by itself. It must then implement
	// [Directed].
	Directed bool
	// Atomic is true if the application lacks typed.NoRollback, and so rolls back failed commands. The system must
	// then implement [Atomic].
	Atomic bool
	// Disks is true if a Directed system uses [Machine].Volume and [Machine].OnDisk.
	Disks bool
	// Voters is the number of voters that each group should have.
	Voters int
}

// Program is the test application that this package provides. The [System] under test must run it on every machine, so
// that the checkers can observe the members.
type Program interface {
	// StateMachine returns the state machine for a member that is about to start.
	StateMachine(raft.PeerID, raft.GroupID) fsm.StateMachine
	// Deleted is called when the system has deleted the data of a replica.
	Deleted(raft.PeerID, raft.GroupID)
	// Receive acts as the external consumer of events. A cluster under test calls it to deliver the events that a group
	// has published.
	Receive(ctx context.Context, name raft.GroupID, events []typed.Event[Event]) error
}

// Machine is the settings of one process.
type Machine struct {
	ID         raft.PeerID
	Zone, Addr string
	Version    uint32
	// Volume is the disk of the machine's Host. It is nil without [Traits].Disks.
	Volume *Volume
	// OnDisk is true if the replicas keep their states on the Volume.
	OnDisk bool
}

// Verb is the kind of a [Command].
type Verb string

// These are the operator commands. Each is carried out without asking for confirmation, as with "raftctl --yes".
const (
	Drain     Verb = "drain"
	Retire    Verb = "retire"
	Rebalance Verb = "rebalance"
	Move      Verb = "move-replica"
	// Create creates a group. The request goes to the machine in Command.From.
	Create Verb = "create-group"
	// Delete deletes a group. In a self-managing cluster ([Directed]), the request goes to the machine in Command.From.
	Delete Verb = "delete-group"
	// DeleteByAPI deletes a group by calling the Go API on the machine in Command.From.
	DeleteByAPI Verb = "Node.DeleteGroup"

	// Only a self-managing cluster ([Directed]) supports the following commands. They are sent to the machine in
	// Command.From.
	Restore Verb = "restore" // restores the named group, whether it exists or not
	Pause   Verb = "pause"
	Resume  Verb = "resume"
	// Adopt registers all running groups that are missing from the cluster's directory.
	Adopt Verb = "adopt"
	// Discard removes the replica named by Command.Replica from the machine in Command.From.
	Discard Verb = "Host.Remove"
)

// Command is an operator's request to the system under test.
type Command struct {
	Verb     Verb
	Group    raft.GroupID
	From, To raft.PeerID
	// Named lists the machines to which the operator sends requests.
	Named []raft.PeerID
	// Hesitation is the delay between planning the command's changes and making them, during which the plan may become
	// stale.
	Hesitation time.Duration
	// Flaky makes some requests and answers get lost, and some requests arrive up to [MaxDelay] late.
	Flaky bool
	// Seed is the random seed for the message losses and delays that the Flaky field enables.
	Seed uint64

	// Replica is the group whose replica a [Discard] command removes.
	Replica raft.GroupID
	Backup  []byte // the backup to restore
	// source is the client call that produced Command.Backup.
	source *call

	// If Hold is set, a restored group fires no timers and sends no events. A retry clears it.
	Hold bool
	// If DiscardEvents is set, a cluster deletes a group without waiting until its events have been sent.
	DiscardEvents bool
}

// MaxDelay is the longest time that a command's delayed requests may still be in flight after the command has returned.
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
	if c.DiscardEvents {
		text += " (discard events)"
	}
	if c.Flaky {
		text += " (flaky)"
	}
	return fmt.Sprint(text, " at ", c.Named)
}
