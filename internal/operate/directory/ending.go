package directory

import (
	"maps"
	"slices"
	"time"

	"github.com/jraft-go/jraft/internal/operate/notice"
	"github.com/jraft-go/jraft/raft"
)

// A group that is Deleting ends by an entry of its own log, and a replica reports that. Its name is
// then reserved until no process can take it for that of the old group.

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

// Reserved reports whether a process may still take a name for that of a group which has ended. No
// new group of that name is placed meanwhile.
func (s *State) Reserved(name string) bool { return s.reserved[name] != 0 }

// maxCollected keeps a command small.
const maxCollected = 256

// Collector decides for the directory's leader what the groups can't decide themselves: it ends
// those whose logs take no entry, and releases names.
type Collector struct {
	// Patience is how long a group has to end by itself.
	Patience time.Duration
	// Expiry is a time after which no process trusts a copy that it could not bring up to date.
	Expiry time.Duration

	since map[raft.Index]time.Duration // when it first saw the entries that it waits for

	// processes are those that the directory listed when the collector last looked.
	processes []raft.PeerID
	// unpolledUntil is when the copies of all forgotten processes have expired. No poll asks such a process, although it
	// may have got a copy from another one just before it was forgotten.
	unpolledUntil time.Duration
}

// noteForgotten looks for processes that have left the directory since its last call.
func (c *Collector) noteForgotten(s *State, now time.Duration) {
	for _, id := range c.processes {
		if _, listed := s.processes[id]; !listed {
			c.unpolledUntil = now + c.Expiry
		}
	}
	c.processes = slices.AppendSeq(c.processes[:0], maps.Keys(s.processes))
}

// Poll is the result of asking all processes whether their copies have reached an index.
type Poll struct {
	Index  raft.Index
	Behind []raft.PeerID // they have not said yes
	Lost   []raft.PeerID // they are silent, and an operator has said that they are gone for good
}

// Observe notes what the state waits for. It reports whether there is anything, and whether a poll
// could settle some of that now.
func (c *Collector) Observe(s *State, now time.Duration) (waits, due bool) {
	c.noteForgotten(s, now)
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
// A process whose copy says Deleting serves the group no more. Any process may be a voter by now,
// so a group that does not end by itself waits for all, except those that are lost. See also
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
	c.noteForgotten(s, now)
	allHavePoll := len(p.Behind) == 0 && now >= c.unpolledUntil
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

// Needs reports whether a dead process must not be forgotten, because it may be a voter of a group.
// Deletions don't wait for a process that is forgotten, so only a retirement releases it from a
// group that is Deleting, or from one that is not seen, and may have moved there.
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
