package replica

import (
	"log/slog"
	"time"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/internal/core/liveness"
	"github.com/jraft-go/jraft/internal/member"
	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/replicator"
	"github.com/jraft-go/jraft/snapshot"
	"github.com/jraft-go/jraft/transport"
)

// Options are what a replica is made of. They are valid, and have their defaults. node.Options
// documents the fields of the same names.
type Options struct {
	ID      raft.PeerID
	Group   raft.GroupID
	Cluster string
	Dir     string

	First       raft.Configuration // the peers and learners that the group begins with
	FirstIndex  raft.Index         // of the entry with First; 0: 1
	NeverFounds bool               // the replica may not found the group from First
	Origin      uint32

	Witness      bool
	StateMachine fsm.StateMachine // nil for a witness
	Transport    transport.Transport
	Store        logmanager.Store // nil: files in Dir, or the log of the Host
	Snapshots    snapshot.Store   // nil: files in Dir
	Logger       *slog.Logger
	Owner        Owner

	Labels         map[string]string
	Version        uint32
	HoldsVersion   func() bool // if it says so, the group's version does not rise; may be nil
	VerifyInterval time.Duration
	Schema         string // see core.Options
	CheckCommand   func(cmd []byte, schema string, version uint32) error
	// Trier is the state machine if it may ask for a trial of a command, and otherwise nil.
	Trier            Trier
	LeaseReads       bool
	ClockDrift       float64
	StrictMembership bool

	MaxCommandBytes int
	MaxPendingBytes int64 // with the frames
	MaxEntryBytes   int   // that fit into a message
	Replication     replicator.Limits
}

// Owner is the API in front of a replica. It decides what depends on the user's options.
type Owner interface {
	// Authorize decides on a request of another member. It is called concurrently.
	Authorize(from raft.PeerID, a Action) error
	// CheckFirst returns why a group can't be founded from Options.First.
	CheckFirst() error
	// Leads reports a term that the member begins to lead, or 0 for its end. It must not wait.
	Leads(term raft.Term)
}

// Action is what another member asks for, besides what Raft itself needs.
type Action uint8

// The actions, which node.Action documents.
const (
	ActionChangePeers Action = iota
	ActionTransfer
	ActionReadSnapshot
	ActionDeleteGroup
)

func actionOf(op member.AdminOp) Action {
	if op == member.OpTransfer {
		return ActionTransfer
	}
	return ActionChangePeers
}

// HostOptions are those of node.HostOptions, valid and with their defaults.
type HostOptions struct {
	ID        raft.PeerID
	Cluster   string
	Dir       string
	Transport transport.Transport

	ElectionTimeout, HeartbeatInterval, SuspicionTimeout time.Duration

	MaxPendingBytes        int64
	SnapshotBytesPerSecond int64
	MaxGroups              int

	Logger *slog.Logger
}

// BeatGroup is the name under which Hosts talk to each other. No group may have it.
const BeatGroup = liveness.Group

func (o *Options) member() transport.Member {
	return transport.Member{Cluster: o.Cluster, Group: o.Group, ID: o.ID}
}

// isFirst reports whether this is one of the first members of the group. Others join it later.
func (o *Options) isFirst() bool {
	_, ok := o.First.Peer(o.ID)
	return ok
}

// bootstraps reports whether this member founds the group if it has no log.
func (o *Options) bootstraps() bool { return !o.NeverFounds && o.isFirst() }

// foreign returns what the transport knows of members of another Raft library; nil: there are none.
func (o *Options) foreign() transport.Foreign {
	if f, ok := o.Transport.(transport.Foreign); ok && f.Library() != "" {
		return f
	}
	return nil
}

// checkPeer returns the check of new members; nil: there is none.
func (o *Options) checkPeer() func(raft.Peer) error {
	if f, ok := o.Transport.(transport.Foreign); ok {
		return f.CheckPeer
	}
	return nil
}
