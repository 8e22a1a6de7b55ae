package directory

import (
	"maps"
	"slices"
	"time"

	"github.com/jraft-go/jraft/internal/operate/notice"
	"github.com/jraft-go/jraft/raft"
)

// A group that is being deleted shuts down by committing a final entry in its own log. One of its replicas then reports
// the shutdown to the directory group. The group's name can't be reused until no process can still resolve it to the
// old group.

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

// Reserved reports whether the name belonged to a deleted group, and can't be reused yet. A name stays reserved while a
// process with stale directory state may still resolve it to the deleted group.
func (s *State) Reserved(name string) bool { return s.reserved[name] != 0 }

// maxCollected limits how many group deletions a single command completes.
const maxCollected = 256

// Collector runs on the leader of the directory group. It completes the deletion of groups that can't shut down by
// themselves, for example because they have no quorum. It also frees the names of deleted groups for reuse.
type Collector struct {
	// Patience is how long a group has to complete its deletion by itself.
	Patience time.Duration
	// Expiry is an upper bound on how long a process keeps using its cached directory state without refreshing it.
	Expiry time.Duration

	// since records when the collector first saw each unfinished deletion, and each deleted name that is not yet free
	// for reuse. The key is the log index at which that condition began.
	since map[raft.Index]time.Duration
}

// Poll is the result of asking every process whether its copy of the directory state has reached a given log index.
type Poll struct {
	Index raft.Index
	// Behind lists the processes that have not confirmed that they have reached the polled log index.
	Behind []raft.PeerID
	// Lost lists the silent processes that an operator has declared permanently gone.
	Lost []raft.PeerID
	// Partial is true if the poll may have missed a process that was removed from the directory less than
	// Collector.Expiry ago. Such a process may still be using its cached directory state.
	Partial bool
}

// Observe records the unfinished deletions, and the deleted names that are not yet free for reuse. The first result is
// true if there are any. The second is true if the caller should now poll the processes and call Decide.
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

// Decide returns the commands that complete stuck deletions and free deleted names, given which processes have
// confirmed in p that their directory state is up to date.
//
// A process stops serving a group once it sees that the group is being deleted. Any process may have become a voter of
// the group, so a stuck deletion is completed only when all processes have confirmed, except those in p.Lost. See also
// [State.Needs].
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
		if older(at, c.Expiry) || at <= p.Index && allHavePoll {
			release = max(release, at)
		}
	}
	if release != 0 {
		commands = append(commands, Command{Release: release})
	}
	return commands
}

// Awaited returns the processes that a deletion must still wait for: those that have not confirmed the polled index,
// unless an operator has declared them permanently gone.
func (p Poll) Awaited() []raft.PeerID {
	return slices.DeleteFunc(slices.Clone(p.Behind),
		func(id raft.PeerID) bool { return slices.Contains(p.Lost, id) })
}

// Needs reports whether the record of a dead process must be kept because the process may still be a voter of some
// group. Without the record, the deletion of that group would not wait for the process. seen holds the groups that live
// processes have reported.
//
// The record is always needed if a Ready group lists the process. If the process is not retired, the record is needed
// in two more cases: a group that is being deleted lists the process, or a group was not reported, and so may have
// moved to the process.
func (s *State) Needs(id raft.PeerID, seen map[raft.GroupID]bool) bool {
	retired := s.processes[id].State == notice.Retired
	for g := range s.Groups() {
		if g.Phase == Ready && g.Lists(id) ||
			!retired && (g.Phase == Ready || g.Phase == Deleting) && (g.Lists(id) || !seen[g.ID]) {
			return true
		}
	}
	return false
}

// RetireDanger is part of every message that advises retiring a process of a cluster.
const RetireDanger = "Before you retire a silent process, make sure that it has stopped: if it is only cut off, it " +
	"may go on acknowledging writes for a group that you delete or restore, and the cluster will never serve those writes"

// Retired reports whether an operator has retired a process, even if the process's record has since been removed.
func (s *State) Retired(id raft.PeerID) bool {
	return s.processes[id].State == notice.Retired || slices.Contains(s.departed, SetState{id, notice.Retired})
}
