package replica

import "github.com/jraft-go/jraft/raft"

// HasData reports whether the member stores more than foundings and elections leave: a command,
// committed or not, or a snapshot. It needs no leader.
func (r *Replica) HasData() (bool, error) {
	s := r.Status()
	if s.View.Snapshot.Last.Index > 0 || s.View.First > 1 {
		return true, nil
	}
	for next := raft.Index(1); next <= s.Durable; {
		entries, err := r.readStored(next, s.Durable)
		if err != nil {
			return false, err
		}
		for i := range entries {
			if e := &entries[i]; e.Kind != raft.EntryConfiguration && len(e.Data) > 0 {
				return true, nil
			}
		}
		next += raft.Index(len(entries))
	}
	return false, nil
}
