package replica

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/jraft-go/jraft/internal/operate/health"
	"github.com/jraft-go/jraft/raft"
)

// admitRestore returns an error if a backup of the given size would fill the witness's log. The witness would keep the
// chunks for the full voters that are missing, so the restore could not finish, and the group would refuse all commands
// afterwards. Only a leader knows the witness's log and the other voters.
func (r *Replica) admitRestore(ctx context.Context, size int64) error {
	before := r.Status()
	witness, log := health.WitnessLog(r.opts.ID, before.View.Status)
	if witness == "" || size < log.Limit-log.Bytes {
		return nil
	}
	// The backup fits only if the witness can discard chunks as they arrive. Wait until a voter that has just failed
	// shows as silent.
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
	if len(missing) < len(now.View.Configuration.Voters)/2 { // with the witness, the missing voters are no majority
		return nil
	}
	return fmt.Errorf("%w: the backup has %s, and the witness %s can keep only %s more for %s, which is down or "+
		"behind; start or replace that voter, or raise the witness's --witness-limit (Snapshot.CatchUpBytes)",
		raft.ErrDiskFull, health.Size(size), witness, health.Size(max(log.Limit-log.Bytes, 0)),
		strings.Join(missing, " or "))
}

// missingFullVoters returns the full voters that a leader has not heard within timeout, that have no vote, or that
// lack the entry at index i.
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
