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

// admitRestore returns an error if restoring a backup of the given size would fill the witness's log. The backup is
// replicated as log entries, which the witness must keep while another voter lacks them. If that log filled up, the
// restore could not finish, and the group would reject all commands.
func (r *Replica) admitRestore(ctx context.Context, size int64) error {
	v := r.currentView()
	known := v.WitnessRoom.Limit > 0
	hasWitness := slices.ContainsFunc(v.Configuration.Voters, func(p raft.Peer) bool { return p.Priority == raft.Witness })
	if !hasWitness || known && v.WitnessRoom.Fits(size) {
		return nil
	}
	// A backup that exceeds the witness's free log space can be restored only if the other voters keep up, so that the
	// witness can compact as it goes. Wait before checking that, so that a voter that has just failed is noticed, and a
	// new leader has heard from the witness.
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
