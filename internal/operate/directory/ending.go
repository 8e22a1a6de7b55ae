package directory

import (
	"maps"
	"slices"
	"time"

	"github.com/jraft-go/jraft/internal/operate/notice"
	"github.com/jraft-go/jraft/raft"
)

// A group in the phase Deleting stops by committing an entry in its own log, and one of its replicas reports that. The
// name then stays reserved until no process can still resolve it to the old group.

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

// Reserved reports whether a process with a stale copy may still resolve the name to a deleted group. Until that ends,
// no new group of that name is placed.
func (s *State) Reserved(name string) bool { return s.reserved[name] != 0 }

// maxCollected limits the number of IDs in one Ended command.
const maxCollected = 256

// Collector runs on the leader of the directory group. It completes the deletion of groups that can't commit their
// final entry, and releases reserved names.
type Collector struct {
	// Patience is how long a group has to complete its deletion by itself.
	Patience time.Duration
	// Expiry is the time after which no process trusts a copy of the state that it could not update.
	Expiry time.Duration

	// since holds when the collector first saw each pending deletion or reservation, by log index.
	since map[raft.Index]time.Duration
}

// Poll is the result of asking all processes whether their copies have reached an index.
type Poll struct {
	Index raft.Index
	// Behind lists the processes that have not confirmed Index.
	Behind []raft.PeerID
	// Lost lists the silent processes that an operator has declared permanently gone.
	Lost []raft.PeerID
	// Partial is true if a process may have been forgotten within Collector.Expiry. The poll has not asked that process,
	// which may still trust its copy.
	Partial bool
}

// Observe records the pending deletions and reserved names. waits is true if there are any, and due is true if a poll
// could resolve some of them now.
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

// Decide returns the commands that a poll justifies.
//
// A process stops serving a group once its copy of the state shows the phase Deleting. Any process may have become a
// voter, so a forced deletion waits for all processes except the lost ones. See also [State.Needs].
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

// Awaited returns the processes that are behind, and not lost.
func (p Poll) Awaited() []raft.PeerID {
	return slices.DeleteFunc(slices.Clone(p.Behind),
		func(id raft.PeerID) bool { return slices.Contains(p.Lost, id) })
}

// Needs reports whether the record of a dead process must be kept, because the process may be a voter of a group.
// Deletions don't wait for a process without a record.
//
// A Ready group that lists the process always needs it. Unless the process is retired, so does a Deleting group that
// lists it. So does any group that is missing from seen, because that group may have moved to the process.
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

// Retired reports whether an operator has retired a process, even if the process was forgotten since.
func (s *State) Retired(id raft.PeerID) bool {
	return s.processes[id].State == notice.Retired || slices.Contains(s.departed, SetState{id, notice.Retired})
}
