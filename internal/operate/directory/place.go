package directory

import (
	"cmp"
	"slices"

	"github.com/jraft-go/jraft/internal/operate/notice"
	"github.com/jraft-go/jraft/raft"
)

// Placer chooses the initial voters of new groups. Only the leader runs it, and the log contains only the result, so
// the algorithm may change between releases.
type Placer struct {
	candidates []candidate
}

type candidate struct {
	Process
	load  int
	works bool
}

// NewPlacer returns a Placer that prefers the processes which work.
func NewPlacer(s *State, works func(raft.PeerID) bool) *Placer {
	p := new(Placer)
	for _, process := range s.Processes() {
		if process.State == notice.Active {
			p.candidates = append(p.candidates, candidate{process, s.Load(process.ID), works(process.ID)})
		}
	}
	return p
}

// Choose returns n initial voters with a working majority, or nil. It spreads them over the zones, and then prefers the
// processes with the fewest replicas, counting its earlier choices.
func (p *Placer) Choose(n int) (founders []Founder) {
	var rest, chosen []*candidate
	for i := range p.candidates {
		if c := &p.candidates[i]; c.load < c.MaxGroups {
			rest = append(rest, c)
		}
	}
	if len(rest) < n {
		return nil
	}
	inZone := map[string]int{}
	for range n {
		best := slices.MinFunc(rest, func(a, b *candidate) int {
			return cmp.Or(a.handicap()-b.handicap(), inZone[a.Zone]-inZone[b.Zone], a.load-b.load)
		})
		if best.Zone != "" {
			inZone[best.Zone]++
		}
		chosen = append(chosen, best)
		rest = slices.DeleteFunc(rest, func(c *candidate) bool { return c == best })
	}
	if !chosen[n/2].works {
		return nil
	}
	for _, c := range chosen {
		c.load++
		founders = append(founders, Founder{c.ID, c.Addr, c.Run})
	}
	return founders
}

func (c *candidate) handicap() int {
	if c.works {
		return 0
	}
	return 1
}

// Room returns how many processes take replicas, and how many groups of n replicas fit on them.
func (s *State) Room(n int) (processes, groups int) {
	var limits []int
	places := 0
	for _, p := range s.processes {
		if p.State == notice.Active {
			limits, places = append(limits, p.MaxGroups), places+p.MaxGroups
		}
	}
	if len(limits) < n {
		return len(limits), 0
	}
	// A process has at most one replica of each group, so the largest processes may be unable to use all their
	// capacity.
	slices.Sort(limits)
	groups = MaxGroups
	for large := range n {
		groups = min(groups, places/(n-large))
		places -= limits[len(limits)-1-large]
	}
	return len(limits), groups
}
