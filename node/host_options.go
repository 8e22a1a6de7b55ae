package node

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/jraft-go/jraft/internal/disk/datadir"
	"github.com/jraft-go/jraft/internal/engine/replica"
	"github.com/jraft-go/jraft/internal/kv"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// HostOptions configure a [Host]: what belongs to the process, and not to one of its groups. ID,
// Dir and Transport are required; a zero value of any other field means its default.
type HostOptions struct {
	// ID identifies this process in every group. It never changes, unlike the address.
	ID raft.PeerID
	// Cluster names the cluster. Members refuse to talk to members of another cluster.
	Cluster string
	// Dir is the directory for the log and the snapshots of all groups. It is created if it is missing. A Host and the
	// function [Start] can't use each other's directories.
	Dir string
	// Transport connects the processes. It serves one Host, and [Host.Stop] does not close it.
	Transport transport.Transport

	// These timeouts apply to all groups. They have the same meanings and defaults as in [Options].
	ElectionTimeout, HeartbeatInterval, SuspicionTimeout time.Duration

	// MaxPendingBytes limits the total size of the pending commands of all groups; Options.MaxPendingBytes is the limit
	// per group. A stuck group can't use up this budget: a group's command is rejected if the group already uses more
	// bytes than would remain free. At least 64 KiB, default 128 MiB.
	MaxPendingBytes int64
	// SnapshotBytesPerSecond limits the rate of snapshot transfers for all groups together. The limit applies
	// separately to sending and to receiving. Zero and negative values mean the same as in the per-group limit,
	// [SnapshotPolicy].BytesPerSecond.
	SnapshotBytesPerSecond int64
	// MaxGroups is how many groups Dir may hold. Beyond that, [Host.Start] refuses new ones with
	// [ErrTooManyGroups]. At most 65,536, default 16,384.
	MaxGroups int

	// Logger is as in [Options], but no member waits for its lines, so a slow logger delays no group. It gets the same
	// message at most 20 times in 10 seconds, and then a count of the suppressed lines. [Host.Stop] and a failed [NewHost]
	// wait for the queue, until the handler has finished no line for two seconds.
	Logger *slog.Logger
}

const (
	defaultMaxGroups = 1 << 14
	// mostGroups is the upper limit for MaxGroups. Each file of the log begins with the state of all groups, and this
	// limit keeps that state to a few megabytes.
	mostGroups = 1 << 16

	minHostPendingBytes = 64 << 10
)

func (o HostOptions) withDefaults() HostOptions {
	usual := o.complete(Options{}).withDefaults()
	o.ElectionTimeout, o.HeartbeatInterval = usual.ElectionTimeout, usual.HeartbeatInterval
	o.SuspicionTimeout, o.Logger = usual.SuspicionTimeout, usual.Logger
	o.MaxPendingBytes = cmp.Or(o.MaxPendingBytes, 128<<20)
	o.MaxGroups = cmp.Or(o.MaxGroups, defaultMaxGroups)
	return o
}

// Validate returns all problems at once, each with the field, its value and what is allowed.
// [NewHost] calls it.
func (o HostOptions) Validate() error {
	o = o.withDefaults()
	var errs []error
	bad := func(field string, value any, need string) {
		errs = append(errs, fmt.Errorf("raft: HostOptions.%s is %v, need %s", field, value, need))
	}
	if err := o.ID.Validate(); err != nil {
		errs = append(errs, fmt.Errorf("raft: HostOptions.ID: %w", err))
	}
	if err := raft.ValidateCluster(o.Cluster); err != nil {
		errs = append(errs, fmt.Errorf("raft: HostOptions.Cluster: %w", err))
	}
	if o.Dir == "" {
		bad("Dir", `""`, "a directory")
	}
	member := o.complete(Options{}).withDefaults()
	if o.Transport == nil {
		bad("Transport", "nil", "a transport, for instance that of transport/grpctransport")
	} else if library := member.foreign(); library != "" {
		bad("Transport", "that of "+library, "one of this library; run such members with Start")
	}
	member.validateTuning(bad)
	if o.MaxPendingBytes < minHostPendingBytes {
		bad("MaxPendingBytes", o.MaxPendingBytes, fmt.Sprintf("at least %d", minHostPendingBytes))
	}
	if o.MaxGroups < 1 || o.MaxGroups > mostGroups {
		bad("MaxGroups", o.MaxGroups, fmt.Sprintf("1 to %d", mostGroups))
	}
	return errors.Join(errs...)
}

// complete returns a member's options with the process-wide fields filled in.
func (o *HostOptions) complete(m Options) Options {
	m.ID, m.Cluster, m.Transport, m.Logger = o.ID, o.Cluster, o.Transport, o.Logger
	m.Dir = datadir.GroupPath(o.Dir, m.Group)
	m.ElectionTimeout, m.HeartbeatInterval = o.ElectionTimeout, o.HeartbeatInterval
	m.SuspicionTimeout = o.SuspicionTimeout
	m.Bootstrap = cmp.Or(m.Bootstrap, BootstrapNever)
	m.MaxCommandBytes = cmp.Or(m.MaxCommandBytes, int(min(defaultCommandBytes, o.MaxPendingBytes/4)))
	return m
}

// validateMember returns all problems of the options that were given to [Host.Start].
func (o *HostOptions) validateMember(m Options) error {
	errs := []error{o.complete(m).Validate()}
	refuse := func(field string, set bool, why string) {
		if set {
			errs = append(errs, fmt.Errorf("raft: Options.%s must be zero in a Host: %s", field, why))
		}
	}
	const shared, stored = "set it in HostOptions", "all groups are stored in HostOptions.Dir"
	refuse("ID", m.ID != "", shared)
	refuse("Cluster", m.Cluster != "", shared)
	refuse("Dir", m.Dir != "", stored)
	refuse("Store", m.Store != nil, stored)
	refuse("Snapshots", m.Snapshots != nil, stored)
	refuse("Transport", m.Transport != nil, shared)
	refuse("ElectionTimeout", m.ElectionTimeout != 0, shared)
	refuse("HeartbeatInterval", m.HeartbeatInterval != 0, shared)
	refuse("SuspicionTimeout", m.SuspicionTimeout != 0, shared)
	refuse("Logger", m.Logger != nil, shared)
	if m.State != nil {
		if err := kv.CheckForHost(m.State); err != nil {
			errs = append(errs, fmt.Errorf("raft: Options.State: %w", err))
		}
	}
	if m.namesWitness() {
		errs = append(errs, fmt.Errorf("raft: %w: a group in a Host or a cluster can't have a witness; "+
			"use full voters, or run this group with node.Start", raft.ErrBadConfiguration))
	}
	switch m.Group {
	case "":
		errs = append(errs, errors.New(`raft: Options.Group is "", need the id of a group`))
	case replica.BeatGroup:
		errs = append(errs, fmt.Errorf("raft: Options.Group is %s, which is reserved for messages "+
			"between Hosts; choose another id", m.Group))
	}
	if most := o.MaxPendingBytes / 4; int64(m.MaxCommandBytes) > most {
		errs = append(errs, fmt.Errorf("raft: Options.MaxCommandBytes is %d, need at most a quarter of "+
			"HostOptions.MaxPendingBytes, %d", m.MaxCommandBytes, most))
	}
	return errors.Join(errs...)
}
