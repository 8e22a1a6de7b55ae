package history

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/jraft-go/jraft/internal/sim/checkers"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

const (
	// A member whose state machine has no room says so, votes, and does not lead beside a majority with room. Without such
	// a majority, the group keeps its leader and refuses commands. All members serve again once they have room.
	roomIsAwaited = "a full member waits"
	// A member that has restarted gets no outdated configuration. After a graceful restart, it has the results of sessions.
	restartsAreEqual = "a restart changes nothing"
)

func (r *databaseRun) checkRunning(m *tableMember) {
	if err := m.node.Err(); err != nil && !errors.Is(err, errBrokenDisk) {
		r.failf(onlyFaultsStop, "%s has failed: %v", m.ID, err)
	}
	m.table.locked(func() {
		if m.table.wentBack {
			r.failf(restartsAreEqual, "%s was told a configuration that its state had left behind", m.ID)
		}
	})
}

func (r *databaseRun) checkServes(m *tableMember) {
	if !r.await(time.Minute, func() bool { return r.send(m, r.newInsertion()) == nil }) {
		r.failf(roomIsAwaited, "%s serves no write, although it and a majority have room", m.ID)
	}
}

func (r *databaseRun) checkWaits(m *tableMember) {
	warns := func(f node.Finding) bool { return f.Kind == "state-waits" }
	if !r.await(30*time.Second, func() bool { return m.node.Status().DiskFull && slices.ContainsFunc(m.node.Health().Warnings, warns) }) {
		r.failf(roomIsAwaited, "%s does not report its full disk", m.ID)
	}
}

func (r *databaseRun) checkGroupIsFull() {
	lead := r.leader()
	term := lead.node.Status().Term
	if err := r.send(lead, r.newInsertion()); !errors.Is(err, raft.ErrDiskFull) {
		r.failf(roomIsAwaited, "a group without room answers a write with %v", err)
	}
	for _, m := range r.members {
		mode := node.ReadIndex
		if r.Excuse(checkers.FullDatabase, m.hasMetFault()) {
			mode = node.Stale
		}
		r.checkReads(m, mode)
	}
	r.pause(15 * time.Second)
	if why := lead.node.Status().Blocked; why != nil {
		r.failf(roomIsAwaited, "%s only lacks room, but reports: %v", lead.ID, why)
	}
	if now := lead.node.Status().Term; now != term {
		r.failf(roomIsAwaited, "a group without room has gone from term %d to %d", term, now)
	}
}

func (r *databaseRun) checkReads(m *tableMember, mode node.ReadMode) {
	err := r.within(30*time.Second, func(ctx context.Context) error {
		_, err := m.node.Read(ctx, node.Mode(mode))
		return err
	})
	if err != nil {
		r.failf(roomIsAwaited, "%s serves no read: %v", m.ID, err)
	}
}

// checkRows compares the rows of every member with those of the first, and with all answers.
func (r *databaseRun) checkRows() {
	r.pause(5 * time.Second)
	for _, m := range r.members {
		r.checkReads(m, node.ReadIndex)
		rows := m.table.list()
		if first := r.members[0]; !slices.Equal(rows, first.table.list()) {
			r.failf(nothingIsLost, "%s and %s have different rows", m.ID, first.ID)
		}
		positions := map[string]int{}
		for i, row := range rows {
			positions[row] = i
		}
		if len(positions) < len(rows) {
			r.failf(appliedOnce, "%s has %d rows twice", m.ID, len(rows)-len(positions))
		}
		for _, c := range r.inserts {
			switch at, found := positions[c.row]; {
			case c.err == nil && (!found || c.result.Value != at):
				r.failf(nothingIsLost, "%s does not have %s at position %v", m.ID, c.row, c.result.Value)
			case c.refused && found:
				r.failf(noIsTrue, "%s has %s, which was refused: %v", m.ID, c.row, c.err)
			}
		}
	}
}
