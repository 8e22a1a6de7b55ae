package replica

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/jraft-go/jraft/internal/operate/health"
	"github.com/jraft-go/jraft/raft"
)

// admitRestore returns an error if a backup of the given size would fill the witness's log. A witness keeps the
// backup's chunks while a non-witness voter lacks them. With the witness's log full, the restore could not finish, and
// the group would refuse all commands. Only a leader has the information for this check.
func (r *Replica) admitRestore(ctx context.Context, size int64) error {
	before := r.Status()
	witness, log := health.WitnessLog(r.opts.ID, before.View.Status)
	if witness == "" || size < log.Limit-log.Bytes {
		return nil
	}
	// The backup fits only if the witness can discard chunks as they arrive. That depends on the other voters, so wait
	// long enough to notice a voter that has just failed.
	timeout := r.tuned.Load().ElectionTimeout
	select {
	case <-time.After(2 * timeout):
	case <-ctx.Done():
		return ctx.Err()
	case <-r.life.Done():
		return context.Cause(r.life)
	}
	now := r.Status()
	missing := missingFullVoters(&now, before.Commit, timeout)
	// The missing voters and the witness together are not a majority.
	if len(missing) < len(now.View.Configuration.Voters)/2 {
		return nil
	}
	return fmt.Errorf("%w: the backup has %s, and the witness %s can keep only %s more for %s, which is down or "+
		"behind; start or replace that voter, or raise the witness's --witness-limit (Snapshot.CatchUpBytes)",
		raft.ErrDiskFull, health.Size(size), witness, health.Size(max(log.Limit-log.Bytes, 0)),
		strings.Join(missing, " or "))
}

// missingFullVoters returns the non-witness voters that the leader can't count on. Such a voter has been silent for
// timeout, has no vote, or lacks the entry at index i.
func missingFullVoters(s *Status, i raft.Index, timeout time.Duration) (ids []string) {
	conf := &s.View.Configuration
	for n, p := range s.View.Peers {
		if s.LastHeard != nil {
			p.LastHeard = s.LastHeard[n]
		}
		full := conf.IsVoter(p.ID) && !conf.IsWitness(p.ID)
		if full && (p.LastHeard >= timeout || p.NoVote || p.Match < i) {
			ids = append(ids, string(p.ID))
		}
	}
	return ids
}
