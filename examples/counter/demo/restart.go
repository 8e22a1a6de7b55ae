package demo

import (
	"context"
	"fmt"

	"github.com/jraft-go/jraft/examples/counter/service"
	"github.com/jraft-go/jraft/raft"
)

// restart restarts a dead member, and waits until it has caught up. With SnapshotEvery, it first waits until the
// others have compacted entries that the member lacks, so that the member needs a snapshot.
func (d *demo) restart(ctx context.Context, p *process) (err error) {
	var needed raft.Index
	if d.SnapshotEvery > 0 {
		if needed, err = d.awaitCompaction(ctx, p); err != nil {
			return err
		}
		d.log("the others have dropped the entries that %s lacks: it needs a snapshot", p.id)
	}
	_, leader := d.cluster.leader(ctx)
	d.log("%s starts again, with the log that it had", p.id)
	if err := d.cluster.start(p); err != nil {
		return err
	}
	var s service.Status
	err = await(ctx, "for "+p.id+" to catch up", func() bool {
		s, err = d.cluster.status(ctx, p)
		return err == nil && s.Applied >= max(leader.Applied, needed)
	})
	switch {
	case err != nil:
		return err
	case needed == 0:
		d.log("%s has caught up", p.id)
	case s.Restored < needed:
		return fmt.Errorf("%s has caught up without a snapshot, but entry %d was gone", p.id, needed)
	default:
		d.log("%s has caught up by a snapshot up to entry %s", p.id, thousands(int(s.Restored)))
	}
	return nil
}

// awaitCompaction waits until the dead member can catch up only from a snapshot. It reads the leader's applied index,
// waits until all live members have compacted that entry, and returns the index. Compaction may take long, so the wait
// times out only if a member stops making progress.
func (d *demo) awaitCompaction(ctx context.Context, dead *process) (gone raft.Index, err error) {
	err = await(ctx, "for a leader", func() bool {
		_, leader := d.cluster.leader(ctx)
		gone = leader.Applied
		return gone > 0
	})
	for _, p := range d.cluster.members {
		for s := (service.Status{}); p != dead && s.First <= gone && err == nil; {
			before := s.Applied
			err = await(ctx, "for "+p.id+" to apply more entries", func() bool {
				s, _ = d.cluster.status(ctx, p) // zero if it does not answer
				return s.First > gone || s.Applied > before+100
			})
		}
	}
	return gone, err
}
