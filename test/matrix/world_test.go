package matrix

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"
	"sync/atomic"
	"time"

	"github.com/jraft-go/jraft/internal/kv"
	"github.com/jraft-go/jraft/internal/vfs"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/test/internal/table"
	"github.com/jraft-go/jraft/transport"
)

// world is one cell in play.
type world struct {
	cell
	*table.Report
	logger *slog.Logger
	net    table.Network
	groups []string

	// machines has the founders, which are the first voters of all groups, and then two empty machines.
	machines []*machine
	// leader is n1. It leads the first group, and the directory group of a cluster. Each other group has another leader.
	leader *machine
	// subject is the voter on which the operation acts: n2, or else the leader. The bystander n3 is not involved.
	subject, bystander *machine
	// newcomer needs a copy of the state. It is the first empty machine, or else a subject that has lost its disk.
	newcomer *machine
	// spare is the second empty machine, which can take the newcomer's place.
	spare *machine

	firstPeers        []raft.Peer
	isFounding        bool
	firstGroupBallast int

	isSaturated   atomic.Bool
	endSaturation context.CancelFunc
	// restoring receives a value when a machine whose restores are blocked has copied a snapshot.
	restoring chan struct{}

	writes table.WriteLog
	// backup is the last backup that an operation has taken, and backupBegun is the time at which it asked for that backup.
	backup      []byte
	backupBegun time.Time
	// snapshotDue is the index that the requested snapshot must include.
	snapshotDue raft.Index
	// hasStopped is true once the restart of the subject has stopped its first process.
	hasStopped bool
}

// newWorld changes settings of the whole process, so a process can have only one world.
func newWorld(c cell, dir string, logger *slog.Logger) *world {
	w := &world{cell: c, groups: []string{firstGroup}, firstGroupBallast: ballast, restoring: make(chan struct{}, 1)}
	w.Report, w.logger = table.NewReport(logger), logger
	if c.setup.layer&(hosts|clusters) != 0 {
		w.groups = append(w.groups, "g1", "g2")
	}
	w.net.Memory = transport.NewNetwork(1)
	for i := range c.setup.voters + 2 {
		id := fmt.Sprint("n", i+1)
		m := &machine{id: raft.PeerID(id), addr: fmt.Sprint("127.0.0.1:", 24001+i), dir: filepath.Join(dir, id), version: currentVersion}
		vfs.Attach(m.dir, &m.disk)
		w.machines = append(w.machines, m)
		w.net.Addresses = append(w.net.Addresses, m.addr)
	}
	w.leader, w.subject, w.bystander = w.machines[0], w.machines[1], w.machines[2]
	w.newcomer, w.spare = w.machines[c.setup.voters], w.machines[c.setup.voters+1]
	switch c.operation.subject {
	case leading:
		w.subject = w.leader
	case emptied:
		w.newcomer = w.subject
	}
	kv.HasTestEngine.Store(c.setup.storage == stateOnDisk)
	return w
}

func (w *world) founders() []*machine { return slices.Clone(w.machines[:w.setup.voters]) }

// affected returns the machines in the role of the cell's condition.
func (w *world) affected() []*machine {
	switch w.role {
	case onLeader:
		return []*machine{w.leader}
	case onSubject:
		return []*machine{w.subject}
	case onBystander:
		return []*machine{w.bystander}
	case onNewcomer:
		return []*machine{w.newcomer}
	case onVoters:
		return slices.DeleteFunc(w.founders(), func(m *machine) bool { return m.isRetired.Load() || m == w.newcomer })
	}
	return nil
}

func (w *world) machine(id raft.PeerID) *machine {
	return w.machines[slices.IndexFunc(w.machines, func(m *machine) bool { return m.id == id })]
}

func (w *world) running() []*machine {
	return slices.DeleteFunc(slices.Clone(w.machines), func(m *machine) bool { return m.process.Load() == nil })
}

// via returns the machine that a careful operator would ask: a running voter, and a sound one if possible.
func (w *world) via() *machine {
	group := firstGroup
	if w.setup.layer == clusters {
		group = directoryGroup
	}
	c, candidates := w.configuration(group), w.running()
	for _, isWorse := range []func(*machine) bool{
		func(m *machine) bool { return m.isWitness },
		func(m *machine) bool { return !c.IsVoter(m.id) },
		func(m *machine) bool { return m.suffers(absent) },
		func(m *machine) bool { return m.suffers(anyHarm) },
		func(m *machine) bool { return m == w.subject },
	} {
		if better := slices.DeleteFunc(slices.Clone(candidates), isWorse); len(better) > 0 {
			candidates = better
		}
	}
	return candidates[0]
}

// configuration returns the newest configuration of a group that a running member knows to be committed.
func (w *world) configuration(group string) (newest raft.Configuration) {
	for _, m := range w.running() {
		if n := w.member(m, group); n != nil {
			if s := n.Status(); s.Configuration.Index <= s.Commit && s.Configuration.Index > newest.Index {
				newest = s.Configuration
			}
		}
	}
	return newest
}

// found starts healthy groups whose logs are compacted, so that a newcomer needs a snapshot.
func (w *world) found(ctx context.Context) error {
	w.net.Heal()
	for _, m := range w.founders() {
		w.firstPeers = append(w.firstPeers, m.peer())
	}
	w.isFounding = true
	err := w.bootAll(w.founders())
	w.isFounding = false
	if err != nil {
		return err
	}
	for _, g := range w.groups {
		if err := w.createGroup(ctx, g); err != nil {
			return err
		}
	}
	// A member keeps the entries since its last snapshot but one.
	for range 2 {
		if err := w.writeAndSnapshot(ctx); err != nil {
			return err
		}
	}
	return errors.Join(w.placeLeaders(ctx), table.Await(ctx, w.checkHealth))
}

func (w *world) createGroup(ctx context.Context, name string) (err error) {
	switch w.setup.layer {
	case hosts:
		for _, m := range w.founders() {
			_, failed := m.process.Load().startReplica(node.Options{Group: raft.GroupID(name), Peers: w.firstPeers, Bootstrap: node.BootstrapIfEmpty})
			err = errors.Join(err, failed)
		}
	case clusters:
		err = table.Await(ctx, func() error { return w.leader.process.Load().cluster.Create(ctx, name) })
	}
	return err
}

func (w *world) writeAndSnapshot(ctx context.Context) (err error) {
	for _, g := range w.groups {
		for range 6 {
			err = errors.Join(err, table.Await(ctx, func() error { return w.write(w.leader, g, 0, 5*time.Second) }))
		}
	}
	time.Sleep(time.Second) // the followers apply the commands
	for _, g := range w.groups {
		for _, m := range w.founders() {
			err = errors.Join(err, table.Await(ctx, func() error {
				return w.onMember(m, g, func(n *node.Node) error {
					_, err := n.Snapshot(ctx)
					return err
				})
			}))
		}
	}
	return err
}

// placeLeaders gives each group a fixed leader, because the winner of an election would decide what a condition means for
// that group. The bystander takes the place of a subject that is down.
func (w *world) placeLeaders(ctx context.Context) (err error) {
	place := func(group string, m *machine) {
		if m.process.Load() == nil {
			m = w.bystander
		}
		err = errors.Join(err, table.Await(ctx, func() error { return w.transfer(ctx, w.leader, group, m) }))
	}
	for i, g := range w.groups {
		place(g, w.machines[i])
	}
	if w.setup.layer == clusters {
		place(directoryGroup, w.leader)
	}
	return err
}

func (w *world) transfer(ctx context.Context, via *machine, group string, to *machine) error {
	return w.onMember(via, group, func(n *node.Node) error {
		_, err := n.TransferLeadership(ctx, to.id)
		return err
	})
}

// onMember calls f with a machine's member of a group, or returns an error if there is no such member.
func (w *world) onMember(m *machine, group string, f func(*node.Node) error) error {
	n := w.member(m, group)
	if n == nil {
		return fmt.Errorf("%s does not run %s", m.id, group)
	}
	return f(n)
}
