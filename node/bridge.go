package node

import (
	"context"

	"github.com/jraft-go/jraft/internal/bridge"
	"github.com/jraft-go/jraft/internal/disk/datadir"
	"github.com/jraft-go/jraft/internal/engine/replica"
	"github.com/jraft-go/jraft/internal/switches"
	"github.com/jraft-go/jraft/raft"
)

// clusterHandle gives package cluster access to the internals of the Host that embeds it.
type clusterHandle = bridge.HostHandle[*Node, ApplyOption, ReadOption]

// archiveDefault lets packages service and cluster change the default of Options.ArchiveAge.
//
//lint:ignore U1000 see the field
type archiveDefault = bridge.ArchiveDefault

// testSwitches lets tests and package cluster turn protections off.
//
//lint:ignore U1000 see the field
type testSwitches = switches.Handle

// backupHandle lets package admin record the time of a backup in the Node or Host that embeds it.
type backupHandle = bridge.BackupHandle

func newBackupHandle(dir string) backupHandle {
	return bridge.NewBackupHandle(datadir.OpenLastBackup(dir))
}

// operationHandle gives package admin the logger of a Node or Host, and lets the autopilot set the wanted number of voters.
type operationHandle = bridge.OperationHandle

// inside implements bridge.Inside, through which package cluster reaches the unexported parts of a Host and its Nodes.
type inside struct{ *replica.Host }

func (inside) Command(opts []ApplyOption) (bridge.Command, error) {
	o, err := collect(opts)
	return bridge.Command{ExpectTerm: o.ExpectTerm, Version: o.Version,
		InSession: o.Session != nil}, err
}

func (inside) Read(opts []ReadOption) (bridge.Read, error) {
	o, err := readOptions(opts)
	return bridge.Read{Mode: uint8(o.Mode), AtLeast: o.AtLeast, MaxStale: o.MaxStale}, err
}

func (inside) Leader(n *Node) raft.Peer { return n.replica.View().Leader }
func (inside) Settled(n *Node) bool     { return n.replica.Settled() }

func (inside) HasData(n *Node) (bool, error) { return n.replica.HasData() }

func (inside) PadLog(ctx context.Context, n *Node, last raft.Index) error {
	return n.replica.Snapshotter().PadLog(ctx, n.Status().Applied, last)
}

func newClusterHandle(h *replica.Host) clusterHandle {
	return bridge.NewHostHandle[*Node, ApplyOption, ReadOption](inside{h})
}

func (o *Options) protectionsOff() switches.Off {
	off := *switches.Of(o)
	off.Throttle = o.AllowOverload
	return off
}
