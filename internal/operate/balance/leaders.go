package balance

import (
	"errors"
	"slices"

	"github.com/jraft-go/jraft/raft"
)

// electable returns the candidates for leading g. Only voters of the highest priority qualify, because others would
// pass leadership on. Processes that are out of service or in p.noLeaders are a last resort.
func (p *planner) electable(g *group, except raft.PeerID) (ids []raft.PeerID) {
	voters := g.Voters()
	top := 0
	for _, m := range voters {
		top = max(top, m.Priority)
	}
	for _, m := range voters {
		if m.Priority == top && m.ID != except && p.Cluster[m.ID] != nil {
			ids = append(ids, m.ID)
		}
	}
	open := filter(ids, func(id raft.PeerID) bool {
		return !p.Cluster[id].drainedOrRetired() && !slices.Contains(p.noLeaders, id)
	})
	if len(open) > 0 {
		return open
	}
	return ids
}

// shouldTransfer reports whether g's leader is on a process that operators want free of leaders, and a better voter can
// take over.
func (p *planner) shouldTransfer(g *group) bool {
	if !slices.Contains(p.noLeaders, g.Leader) {
		return false
	}
	ids := p.electable(g, "")
	return len(ids) > 0 && !slices.Contains(ids, g.Leader)
}

// nextLeader returns the candidate that leads the fewest groups. A slow process is a last resort.
func (p *planner) nextLeader(ids []raft.PeerID) raft.PeerID {
	if quick := filter(ids, func(id raft.PeerID) bool { return !p.slow[id] }); len(quick) > 0 {
		ids = quick
	}
	return slices.MinFunc(ids, func(a, b raft.PeerID) int { return p.leaders[a] - p.leaders[b] })
}

func (p *planner) setLeader(g *group, id raft.PeerID) {
	p.leaders[g.Leader]--
	p.leaders[id]++
	g.Leader = id
}

// spreadLeaders plans leadership transfers, at most one per group, so that the processes lead about equally many
// groups. The process given as except, if any, gets no leaders, and a slow process gets no more.
func (p *planner) spreadLeaders(groups []*group, except raft.PeerID) {
	groups = filter(groups, func(g *group) bool { return !g.rejectsTransfers })
	h := transferGraph{planner: p, except: except, offers: map[pair][]*group{}}
	for _, g := range groups {
		switch ids := p.electable(g, except); {
		case g.Leader != "" && g.Leader != except && !p.shouldTransfer(g):
			h.assign(g, g.Leader)
		case len(ids) > 0:
			h.assign(g, p.nextLeader(ids))
		case !g.displaced:
			g.skipped = errors.New("no other process that answers has a voter of the highest priority")
		}
	}
	for h.shiftOne() {
	}
	for _, g := range groups {
		if g.Leader != "" && (g.Leader != g.originalLeader || g.displaced) {
			g.add(StepTransfer, g.originalLeader, g.Leader)
		}
	}
}

// transferGraph is the graph of possible leadership transfers between processes. If a busy and an idle process share no
// group, a chain of transfers can still shift load between them.
type transferGraph struct {
	*planner
	except raft.PeerID
	// offers maps a pair of processes to the groups whose leadership could move from the first to the second. A list
	// may contain stale entries, for groups that the first process no longer leads.
	offers map[pair][]*group
}

func (h *transferGraph) assign(g *group, leader raft.PeerID) {
	h.setLeader(g, leader)
	for _, to := range h.electable(g, h.except) {
		h.offers[pair{leader, to}] = append(h.offers[pair{leader, to}], g)
	}
}

// offer returns a group whose leadership can move from the first process of the pair to the second, or nil.
func (h *transferGraph) offer(at pair) *group {
	for list := h.offers[at]; len(list) > 0; list = h.offers[at] {
		if g := list[len(list)-1]; g.Leader == at.from {
			return g
		}
		h.offers[at] = list[:len(list)-1]
	}
	return nil
}

// shiftOne plans one chain of leadership transfers that improves the balance, and reports whether it found one. The
// first process must lead at least two more groups than the last.
func (h *transferGraph) shiftOne() bool {
	order := h.ascending(h.leaders)
	// Search breadth-first from each process, busiest first. All searches share this map of predecessors, so that dead
	// ends are visited only once.
	via := map[raft.PeerID]raft.PeerID{}
	for _, source := range slices.Backward(order) {
		if via[source] != "" {
			continue
		}
		via[source] = source
		for queue := []raft.PeerID{source}; len(queue) > 0; queue = queue[1:] {
			for _, to := range order {
				if via[to] != "" || h.slow[to] || h.offer(pair{queue[0], to}) == nil {
					continue
				}
				via[to], queue = queue[0], append(queue, to)
				if h.leaders[source] > h.leaders[to]+1 {
					for ; to != source; to = via[to] {
						h.assign(h.offer(pair{via[to], to}), to)
					}
					return true
				}
			}
		}
	}
	return false
}
