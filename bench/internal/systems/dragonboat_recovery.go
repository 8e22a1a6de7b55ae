package systems

import (
	"cmp"
	"context"
	"io"

	"github.com/lni/dragonboat/v4"
	"github.com/lni/dragonboat/v4/statemachine"

	"github.com/jraft-go/jraft/bench/internal/control"
)

func (s *dragonboats) prepare(r control.Request) {
	if r.Op == control.OpStart {
		s.electionTimeout = r.ElectionTimeout
	}
}

// startRecoverable starts, restarts or joins the group, each with the arguments that dragonboat documents for it.
func (s *dragonboats) startRecoverable(peers []control.Peer) error {
	if err := s.open(s.config.ListenAddress); err != nil {
		return err
	}
	s.session = s.host.GetNoOPSession(dragonboatShard)
	initial := dragonboatTargets(peers)
	_, isInitial := initial[s.replica]
	if !isInitial || s.host.HasNodeInfo(dragonboatShard, s.replica) {
		initial = nil
	}
	c := s.shardConfig(dragonboatShard)
	c.ElectionRTT = cmp.Or(uint64(s.electionTimeout.Milliseconds())/s.config.RTTMillisecond, c.ElectionRTT)
	// PreVote keeps a member that returns from deposing the leader. The other libraries have it too.
	c.PreVote, c.CompactionOverhead = true, TrailingEntries
	return s.host.StartConcurrentReplica(initial, !isInitial,
		func(_, _ uint64) statemachine.IConcurrentStateMachine { return concurrentMachine{&s.machine} }, c)
}

func (s *dragonboats) snapshot() error {
	ctx, cancel := context.WithTimeout(context.Background(), recoveryTimeout)
	defer cancel()
	_, err := s.host.SyncRequestSnapshot(ctx, dragonboatShard, dragonboat.DefaultSnapshotOption)
	return err
}

func (s *dragonboats) addVoter(p control.Peer) error {
	ctx, cancel := context.WithTimeout(context.Background(), recoveryTimeout)
	defer cancel()
	return s.host.SyncRequestAddReplica(ctx, dragonboatShard, dragonboatID(p.ID), p.Addr, 0)
}

func (s *dragonboats) removeVoter(id string) error {
	ctx, cancel := context.WithTimeout(context.Background(), recoveryTimeout)
	defer cancel()
	return s.host.SyncRequestDeleteReplica(ctx, dragonboatShard, dragonboatID(id), 0)
}

// concurrentMachine adapts machine to the interface with which dragonboat applies commands during a save. Its plain
// interface would block all writes until the snapshot is written.
type concurrentMachine struct{ *machine }

// Update implements statemachine.IConcurrentStateMachine.
func (m concurrentMachine) Update(entries []statemachine.Entry) ([]statemachine.Entry, error) {
	for _, e := range entries {
		m.add(e.Cmd)
	}
	return entries, nil
}

// Lookup implements statemachine.IConcurrentStateMachine.
func (m concurrentMachine) Lookup(any) (any, error) { return m.digest(), nil }

// PrepareSnapshot implements statemachine.IConcurrentStateMachine.
func (m concurrentMachine) PrepareSnapshot() (any, error) { return m.capture(), nil }

// SaveSnapshot implements statemachine.IConcurrentStateMachine.
func (concurrentMachine) SaveSnapshot(state any, w io.Writer, _ statemachine.ISnapshotFileCollection, _ <-chan struct{}) error {
	return state.(machineState).save(w)
}

// RecoverFromSnapshot implements statemachine.IConcurrentStateMachine.
func (m concurrentMachine) RecoverFromSnapshot(r io.Reader, _ []statemachine.SnapshotFile, _ <-chan struct{}) error {
	return m.restore(r)
}

// Close implements statemachine.IConcurrentStateMachine.
func (concurrentMachine) Close() error { return nil }
