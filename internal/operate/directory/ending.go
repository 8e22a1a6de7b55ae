package directory

import (
	"maps"
	"slices"
	"time"

	"github.com/jraft-go/jraft/internal/operate/notice"
	"github.com/jraft-go/jraft/raft"
)

// A group that is being deleted shuts down by committing a final log entry. A replica then records the shutdown in the
// cluster's directory. The name stays reserved while any process may still resolve it to the old group.

func (s *State) delete(c *Delete, ch *Changes) {
	switch g, exists := s.groups[c.Name]; {
	case !exists || g.Created != c.Created || g.Phase == Deleting:
	case g.Phase == Placing || g.Phase == Founding || g.Staged():
		s.end(g, ch)
	case c.ByLog:
		g.Phase, g.ByLog, g.Joining = Deleting, true, nil
		s.change(g, ch)
	default:
		s.deleteByCount(g, ch)
	}
}

func (s *State) noteEnded(ids []raft.GroupID, ch *Changes) {
	for _, id := range ids {
		if g, recorded := s.GroupByID(id); recorded {
			s.reserved[g.Name] = s.Index
			s.end(g, ch)
		}
	}
}

func (s *State) release(upTo raft.Index) {
	maps.DeleteFunc(s.reserved, func(_ string, at raft.Index) bool { return at <= upTo })
}

// Reserved reports whether the name of a deleted group can't be reused yet, because a process with a stale cache may
// still resolve it to that group.
func (s *State) Reserved(name string) bool { return s.reserved[name] != 0 }

// maxCollected limits how many groups one command marks as fully deleted.
const maxCollected = 256

// Collector finishes deleting groups that can't shut themselves down, for example for lack of a quorum. It also frees
// deleted names for reuse. It runs on the leader of the directory group.
type Collector struct {
	// Patience is how long to wait for a group to shut itself down before forcing its deletion.
	Patience time.Duration
	// Expiry is the longest time that a process uses its copy of the cluster's directory without a refresh.
	Expiry time.Duration

	// since records when each unfinished group deletion or name reservation was first seen, keyed by its log index.
	since map[raft.Index]time.Duration
}

// Poll is the result of asking every process whether its copy of the cluster's directory has reached a given log index.
type Poll struct {
	Index raft.Index
	// Behind lists the processes whose copy of the cluster's directory is not confirmed to have reached Index.
	Behind []raft.PeerID
	// Lost lists the silent processes that an operator has declared permanently gone.
	Lost []raft.PeerID
	// Partial is true if a process may have left the cluster less than Collector.Expiry ago. It was not polled, but may
	// still use its copy of the cluster's directory.
	Partial bool
}

// Observe tracks unfinished group deletions and still reserved names. It reports whether there are any, and whether it
// is time to poll the processes and call Decide.
func (c *Collector) Observe(s *State, now time.Duration) (waits, due bool) {
	since := map[raft.Index]time.Duration{}
	age := func(i raft.Index) time.Duration {
		at, known := c.since[i]
		if !known {
			at = now
		}
		since[i] = at
		return now - at
	}
	for g := range s.In(Deleting) {
		if g.ByLog && age(g.Changed) >= c.Patience {
			due = true
		}
	}
	for _, at := range s.reserved {
		age(at)
		due = true
	}
	c.since = since
	return len(since) > 0, due
}

// Decide returns the commands that finish stuck group deletions and free the names of deleted groups.
//
// A stuck deletion is finished only when p shows that every process, except those in p.Lost, has seen it. Any process
// may be a voter of the group, and serves it until then. See also [State.Needs].
func (c *Collector) Decide(s *State, now time.Duration, p Poll) (commands []Command) {
	older := func(i raft.Index, d time.Duration) bool {
		at, known := c.since[i]
		return known && i <= p.Index && now-at >= d
	}
	var ended []raft.GroupID
	for g := range s.In(Deleting) {
		if g.ByLog && older(g.Changed, c.Patience) && len(p.Awaited()) == 0 {
			ended = append(ended, g.ID)
		}
	}
	slices.Sort(ended)
	for some := range slices.Chunk(ended, maxCollected) {
		commands = append(commands, Command{Ended: some})
	}
	allHavePoll := len(p.Behind) == 0 && !p.Partial
	var release raft.Index
	for _, at := range s.reserved {
		if older(at, c.Expiry) || (at <= p.Index && allHavePoll) {
			release = max(release, at)
		}
	}
	if release != 0 {
		commands = append(commands, Command{Release: release})
	}
	return commands
}

// Awaited returns the processes that may not have seen a group's deletion yet, except those that an operator has
// declared permanently gone.
func (p Poll) Awaited() []raft.PeerID {
	return slices.DeleteFunc(slices.Clone(p.Behind),
		func(id raft.PeerID) bool { return slices.Contains(p.Lost, id) })
}

// Needs reports whether a dead process must stay in the cluster's directory because it may still be a voter. If it were
// dropped, deleting its group would not wait for it.
//
// seen holds the groups that live processes have reported. Any other group may have moved to the dead process. For a
// process that an operator has permanently taken out of service, only Ready groups that list it count.
func (s *State) Needs(id raft.PeerID, seen map[raft.GroupID]bool) bool {
	retired := s.processes[id].State == notice.Retired
	for g := range s.Groups() {
		if (g.Phase == Ready && g.Lists(id)) ||
			(!retired && (g.Phase == Ready || g.Phase == Deleting) && (g.Lists(id) || !seen[g.ID])) {
			return true
		}
	}
	return false
}

// RetireDanger is the warning that accompanies any advice to take a process out of service permanently.
const RetireDanger = "Before you retire a silent process, make sure that it has stopped: if it is only cut off, it " +
	"may go on acknowledging writes for a group that you delete or restore, and the cluster will never serve those writes"

// Retired reports whether an operator has permanently taken a process out of service, even if its record is gone.
func (s *State) Retired(id raft.PeerID) bool {
	return s.processes[id].State == notice.Retired || slices.Contains(s.departed, SetState{id, notice.Retired})
}
