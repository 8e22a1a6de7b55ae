package cluster

import (
	"context"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/jraft-go/jraft/internal/operate/directory"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

const (
	// foundingTimeouts limits the first attempt to bootstrap a group, in election timeouts. A retry gets a new group ID
	// and new voters. The limit is generous because a voter that is down delays the first election by four timeouts.
	foundingTimeouts = 12
	// maxFoundings limits concurrent bootstraps, so that a burst of creations does not time out.
	maxFoundings = 128
)

// placer assigns IDs and initial voters to new groups. It is the state of [Cluster.placeGroups].
type placer struct {
	*Cluster
	member *node.Node
	// series holds the random tag and the counter from which this leader generates group IDs.
	series directory.Series
	tries  map[string]attempt // keyed by group name
}

// attempt is one attempt to bootstrap a group. After an attempt times out, the next gets twice the time.
type attempt struct {
	id       raft.GroupID
	since    time.Time // when this leader first saw the attempt
	patience time.Duration
}

// placeGroups assigns IDs and initial voters to new groups. It runs on the leader of the directory group.
func (c *Cluster) placeGroups(ctx context.Context, member *node.Node) {
	p := placer{Cluster: c, member: member}
	for ctx.Err() == nil {
		changed := c.dir.changed()
		var place directory.Place
		var again <-chan time.Time
		var groups []directory.Group
		works := p.working()
		c.dir.read(func(s *directory.State) {
			due, unfinished := p.due(s, works)
			groups = due
			if unfinished {
				again = time.After(c.timeout)
			}
		})
		if len(groups) > 0 {
			// The directory ignores the placement of a group that has changed in the meantime.
			disks := c.askForRoom(ctx, roomRequest{}, takesReplicas)
			c.dir.read(func(s *directory.State) { place = p.plan(s, groups, works, disks) })
		}
		if len(place.Groups) > 0 {
			_ = c.propose(ctx, directory.Command{Place: &place}) // the next iteration retries after a failure
		}
		select {
		case <-changed:
		case <-again:
		case <-ctx.Done():
		}
	}
}

// working reports for each process whether it could bootstrap a group now.
func (p *placer) working() map[raft.PeerID]bool {
	s := p.member.Status()
	works := map[raft.PeerID]bool{s.ID: !s.DiskFull}
	for _, peer := range s.Peers {
		works[peer.ID] = peer.LastHeard < p.timeout && peer.Match > 0 && peer.Unreachable == nil &&
			!peer.DiskFull
	}
	return works
}

// due returns up to maxFoundings groups that need initial voters now. It also reports whether any group is still being
// created.
func (p *placer) due(
	s *directory.State, works map[raft.PeerID]bool,
) (due []directory.Group, unfinished bool) {
	tries, now, least := map[string]attempt{}, time.Now(), foundingTimeouts*p.timeout
	for g := range s.In(directory.Founding) {
		a := p.tries[g.Name]
		if a.id != g.ID {
			if now.Sub(a.since) >= a.patience {
				a.patience *= 2
			}
			a = attempt{g.ID, now, max(least, a.patience)}
		}
		tries[g.Name] = a
		if age := now.Sub(a.since); age >= a.patience || (age >= least && !mayFound(s, g, works)) {
			due = append(due, g)
		}
	}
	p.tries = tries
	room := maxFoundings - len(tries)
	for g := range s.In(directory.Placing) {
		if s.Reserved(g.Name) || (g.Staged() && g.First == 0) {
			continue
		}
		room--
		if room < 0 {
			break
		}
		due = append(due, g)
	}
	return due[:min(len(due), maxFoundings)], len(tries)+len(due) > 0
}

// mayFound reports whether the bootstrap of g can still succeed. A majority of its initial voters must be healthy, and
// must not have restarted since they were chosen.
func mayFound(s *directory.State, g directory.Group, works map[raft.PeerID]bool) bool {
	able := 0
	for _, f := range g.Founders {
		if p, _ := s.Process(f.ID); works[f.ID] && p.Run == f.Run {
			able++
		}
	}
	return 2*able > len(g.Founders)
}

func (p *placer) plan(
	s *directory.State, due []directory.Group, works map[raft.PeerID]bool, disks roomAnswers,
) (place directory.Place) {
	// Use a process that is full or keeps crashing only as a last resort. Otherwise it would get every new group, because
	// it has the fewest replicas. The directory group can't tell that a process is full, because it has its own log.
	status := p.repairLoop.Status()
	avoided := slices.Concat(status.Crashing, status.Full)
	steady := directory.NewPlacer(s, func(id raft.PeerID) bool { return works[id] && !slices.Contains(avoided, id) })
	fallback := directory.NewPlacer(s, func(id raft.PeerID) bool { return works[id] })
	for _, g := range due {
		hasRoom := func(id raft.PeerID) bool { return disks.admits(id, g.Name) }
		founders := steady.Choose(p.opts.Replicas, hasRoom)
		if founders == nil {
			founders = fallback.Choose(p.opts.Replicas, hasRoom)
		}
		if founders == nil {
			continue
		}
		place.Groups = append(place.Groups,
			directory.Placement{Name: g.Name, Was: g.Changed, Founders: founders})
	}
	// A group ID consists of a random tag and a counter. Switch to a new tag if the replicated counter differs from the
	// local one. A restore may have rewound the counter, and IDs must never be issued twice.
	if last := p.series.Last; last == 0 || last != s.Issued(p.series.Tag) ||
		last+maxFoundings > directory.MaxInSeries {
		p.series = directory.Series{Tag: newTag(s)}
	}
	place.Tag, place.First = p.series.Tag, p.series.Last+1
	p.series.Last += uint64(len(place.Groups))
	return place
}

func newTag(s *directory.State) string {
	for tag := make([]byte, directory.TagBytes); ; {
		for i := range tag {
			tag[i] = directory.TagAlphabet[rand.IntN(len(directory.TagAlphabet))]
		}
		if directory.MarkedTag(string(tag)) && s.Issued(string(tag)) == 0 {
			return string(tag)
		}
	}
}
