package cluster

import (
	"context"
	"math/rand/v2"
	"time"

	"github.com/jraft-go/jraft/internal/operate/directory"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

const (
	// foundingTimeouts is for how many election timeouts the first founders may try, before the group
	// gets another id and other founders. With one of them down, the first election waits for four.
	foundingTimeouts = 12
	// maxFoundings is how many groups are founded at once, so that a burst does not time out.
	maxFoundings = 128
)

// placer is what the directory's leader remembers while it gives groups their ids and founders.
type placer struct {
	*Cluster
	member *node.Node
	series directory.Series   // the ids that this leader has proposed
	tries  map[string]attempt // by name
}

// attempt is a founding. Each has twice the time of the last one that was too slow.
type attempt struct {
	id       raft.GroupID
	since    time.Time // when this leader first saw it
	patience time.Duration
}

// placeGroups runs on the directory's leader.
func (c *Cluster) placeGroups(ctx context.Context, member *node.Node) {
	p := placer{Cluster: c, member: member}
	for ctx.Err() == nil {
		changed := c.dir.changed()
		var place directory.Place
		var again <-chan time.Time
		works := p.working()
		c.dir.read(func(s *directory.State) {
			due, unfinished := p.due(s, works)
			if place = p.plan(s, due, works); unfinished {
				again = time.After(c.timeout)
			}
		})
		if len(place.Groups) > 0 {
			_ = c.propose(ctx, directory.Command{Place: &place}) // the next round sees what is left
		}
		select {
		case <-changed:
		case <-again:
		case <-ctx.Done():
		}
	}
}

// working returns the processes that could found a group now.
func (p *placer) working() map[raft.PeerID]bool {
	s := p.member.Status()
	works := map[raft.PeerID]bool{s.ID: !s.DiskFull}
	for _, peer := range s.Peers {
		works[peer.ID] = peer.LastHeard < p.timeout && peer.Match > 0 && peer.Unreachable == nil &&
			!peer.DiskFull
	}
	return works
}

// due returns the groups that get founders next, and whether any group is unfinished. It looks at
// no more groups than may be founded at once.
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
		if age := now.Sub(a.since); age >= a.patience || age >= least && !mayFound(s, g, works) {
			due = append(due, g)
		}
	}
	p.tries = tries
	room := maxFoundings - len(tries)
	for g := range s.In(directory.Placing) {
		if s.Reserved(g.Name) || g.Staged() && g.First == 0 {
			continue
		}
		if room--; room < 0 {
			break
		}
		due = append(due, g)
	}
	return due[:min(len(due), maxFoundings)], len(tries)+len(due) > 0
}

// mayFound reports whether most founders of a group work, and have not restarted.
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
	s *directory.State, due []directory.Group, works map[raft.PeerID]bool,
) (place directory.Place) {
	if len(due) == 0 {
		return place
	}
	chooser := directory.NewPlacer(s, func(id raft.PeerID) bool { return works[id] })
	for _, g := range due {
		founders := chooser.Choose(p.opts.Replicas)
		if founders == nil {
			break
		}
		place.Groups = append(place.Groups,
			directory.Placement{Name: g.Name, Was: g.Changed, Founders: founders})
	}
	// If the directory lacks ids that were proposed, they may be in use all the same: it may have been
	// restored. So they are never proposed again.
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
