package repair

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"sync"
	"time"

	"github.com/jraft-go/jraft/internal/operate/balance"
	"github.com/jraft-go/jraft/internal/operate/directory"
	"github.com/jraft-go/jraft/placement"
	"github.com/jraft-go/jraft/raft"
)

// assignmentsPerCommand is the maximum number of groups whose replica lists are updated in one log entry.
const assignmentsPerCommand = 256

type records map[raft.GroupID]directory.Group

func (m *Loop) readyGroups() records {
	groups := records{}
	m.Read(func(s *directory.State) {
		for g := range s.Groups() {
			if g.Phase == directory.Ready {
				groups[g.ID] = g
			}
		}
	})
	return groups
}

func (m *Loop) record(id raft.GroupID) (g directory.Group) {
	m.Read(func(s *directory.State) { g, _ = s.GroupByID(id) })
	return g
}

// reassign copies the groups' committed member lists into the cluster's directory, which is used to route requests. The
// directory ignores outdated lists and deleted groups.
func (m *Loop) reassign(ctx context.Context, views []balance.Group) error {
	var all []directory.Assignment
	for _, view := range views {
		g := m.record(view.ID)
		a := directory.Assignment{ID: view.ID, Voters: len(view.Voters()), Conf: view.Index,
			Term: view.Term}
		same := a.Voters == g.Voters
		for _, member := range view.Members {
			if !member.Incoming() {
				a.Replicas, same = append(a.Replicas, member.ID), same && g.Lists(member.ID)
			}
		}
		same = same && len(a.Replicas) == len(g.Replicas)
		if g.Phase == directory.Ready && a.Follows(g) && !same {
			all = append(all, a)
		}
	}
	for some := range slices.Chunk(all, assignmentsPerCommand) {
		if err := m.Propose(ctx, directory.Command{Assign: some}); err != nil {
			return fmt.Errorf("record the members of group %s in the directory: %w", some[0].ID, err)
		}
	}
	return nil
}

// moved records the groups that have gained a member during a repair round, and the latest such member of each.
type moved struct {
	mu     sync.Mutex
	groups map[raft.GroupID]raft.PeerID
}

func (m *moved) note(s placement.Step) {
	if s.Kind != balance.StepMove && s.Kind != balance.StepAdd {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.groups == nil {
		m.groups = map[raft.GroupID]raft.PeerID{}
	}
	m.groups[s.Group] = s.To
}

func (m *moved) take() (groups map[raft.GroupID]raft.PeerID) {
	m.mu.Lock()
	defer m.mu.Unlock()
	groups, m.groups = m.groups, nil
	return groups
}

// followMoves updates the routing table in the background as replicas move, because a round of moves may take hours.
// The next round makes up for missed updates.
func (r *round) followMoves(ctx context.Context) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var follower sync.WaitGroup
	follower.Go(func() {
		for {
			select {
			case <-time.After(r.ElectionTimeout):
				r.follow(ctx, r.moved.take())
			case <-ctx.Done():
				return
			}
		}
	})
	return func() {
		cancel()
		follower.Wait()
	}
}

// follow fetches each group's committed configuration from a member, and updates the routing table.
func (r *round) follow(ctx context.Context, members map[raft.GroupID]raft.PeerID) {
	var views []balance.Group
	for id, member := range members {
		var view balance.Group
		err := r.ask(ctx, http.MethodPost, member, "/placement/inspect",
			url.Values{"group": {string(id)}}, &view)
		if err == nil && view.Has(member) && !view.Changing {
			// Keep the previously recorded term. A follower may report an old configuration with a new term, which
			// would make that configuration look like the latest.
			view.Term = r.record(id).Term
			views = append(views, view)
		}
	}
	_ = r.reassign(ctx, views)
}
