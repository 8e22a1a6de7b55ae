package replica

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/internal/operate/health"
	"github.com/jraft-go/jraft/raft"
)

// admitRestore returns an error if a backup of the given size would fill the witness's log. A witness keeps the
// backup's chunks while a non-witness voter lacks them. With the witness's log full, the restore could not finish, and
// the group would refuse all commands.
func (r *Replica) admitRestore(ctx context.Context, size int64) error {
	v := r.currentView()
	known := v.WitnessRoom.Limit > 0
	hasWitness := slices.ContainsFunc(v.Configuration.Voters, func(p raft.Peer) bool { return p.Priority == raft.Witness })
	if !hasWitness || known && v.WitnessRoom.Fits(size) {
		return nil
	}
	// The backup may fit only if the witness can discard chunks as they arrive. That depends on the other voters, so
	// wait long enough to notice a voter that has just failed, and for the witness to report to a new leader.
	select {
	case <-time.After(2 * r.ElectionTimeout()):
	case <-ctx.Done():
		return ctx.Err()
	case <-r.life.Done():
		return context.Cause(r.life)
	}
	room := r.currentView().WitnessRoom
	if room.Fits(size) || !room.Filling {
		return nil
	}
	return fmt.Errorf("%w: the backup has %s, and the witness can keep only %s more for a full voter that is down "+
		"or behind, which raftctl members names; start or replace that voter, or raise the witness's --witness-limit "+
		"(Snapshot.CatchUpBytes)", raft.ErrDiskFull, health.Size(size), health.Size(max(room.Limit-room.Bytes, 0)))
}

// hasCheckpoint reports whether this member stores a [core.WitnessCheckpoint].
func (r *Replica) hasCheckpoint() bool { return r.opts.Witness && r.opts.Dir != "" }

// loadCheckpoint returns the stored checkpoint of a witness. A witness can run without one, so an error is only logged.
func (r *Replica) loadCheckpoint() core.WitnessCheckpoint {
	if !r.hasCheckpoint() {
		return core.WitnessCheckpoint{}
	}
	k, err := r.dataDir().LoadCheckpoint()
	if err != nil {
		r.log.Warn("raft: the witness can't read its checkpoint, so its whole log counts toward its limit until "+
			"the full voters are up; check the disk", "error", err)
	}
	return k
}

// saveCheckpoints stores a witness's checkpoint, if it has changed, once per election timeout and when the member stops.
func (r *Replica) saveCheckpoints() {
	var saved core.WitnessCheckpoint
	failing := false
	for stopped := false; !stopped; {
		select {
		case <-time.After(r.ElectionTimeout()):
		case <-r.life.Done():
			stopped = true
		}
		k := r.currentView().Checkpoint
		if k == saved || k.Committed.Index == 0 {
			continue
		}
		err := r.dataDir().SaveCheckpoint(k)
		if err == nil {
			saved = k
		} else if !failing {
			r.log.Warn("raft: the witness can't store its checkpoint, so after a restart it may reach its limit "+
				"early; check the disk", "error", err)
		}
		failing = err != nil
	}
}
