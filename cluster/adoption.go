package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/jraft-go/jraft/internal/operate/directory"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

// If the cluster's directory is lost or rolled back, a process may store groups that the directory lacks. The process
// then reserves their names in the directory at once. Clients are routed to such a group only after it has proved that
// it can serve requests, because the replica may be left over from a deleted group.

var errForeign = errors.New("most voters of the group are not processes of this cluster")

// claim adds a locally stored group to the cluster's directory. n is the local replica, or nil if it can't be started.
func (c *Cluster) claim(ctx context.Context, id raft.GroupID, n *node.Node) error {
	claim := directory.Claim{Adopt: directory.Adopt{
		ID: id, Replicas: []raft.PeerID{c.hostOpts.ID}, Voters: 1, Limit: directory.MaxGroups,
	}}
	c.dir.read(func(s *directory.State) { claim.Name = s.NameOf(id) })
	var voters []raft.PeerID
	describe := func() {
		if conf := n.Status().Configuration; len(conf.Voters) > 0 {
			voters = idsOf(conf.Voters)
			claim.Replicas, claim.Voters, claim.Conf = idsOf(conf.Members()), len(voters), conf.Index
		}
	}
	if n != nil {
		describe()
	}
	if c.dir.group(claim.Name).Phase == "" {
		err := c.propose(ctx, directory.Command{Claim: &claim})
		if err != nil && !errors.Is(err, directory.ErrTaken) {
			return err
		}
	}
	if n == nil {
		return nil
	}
	if err := c.checkServes(ctx, n); err != nil {
		return err
	}
	if hasEnded(n) {
		return c.reportEnded(ctx, id)
	}
	describe()
	// Don't adopt a group unless most of its voters are processes of this cluster. Otherwise the adoption would take
	// the group away from another cluster.
	members := c.members()
	outsiders := slices.DeleteFunc(voters, func(id raft.PeerID) bool {
		return slices.Contains(members, id)
	})
	claim.Works = 2*len(outsiders) < claim.Voters
	if !claim.Works {
		return errForeign
	}
	err := c.propose(ctx, directory.Command{Claim: &claim})
	if errors.Is(err, directory.ErrTaken) {
		// Another group has the name, so don't retry. The health report shows that the directory lacks this group.
		return nil
	}
	return err
}

// members returns the members of the directory group, even those that have not yet registered as processes.
func (c *Cluster) members() []raft.PeerID {
	if n := c.pilot.Node(); n != nil {
		conf := n.Status().Configuration
		return idsOf(conf.Members())
	}
	return nil
}

func idsOf(peers []raft.Peer) (ids []raft.PeerID) {
	for _, p := range peers {
		ids = append(ids, p.ID)
	}
	return ids
}

// awaitClaims waits until the cluster's directory lists all locally stored groups. It gives up at the first timeout.
func (c *Cluster) awaitClaims() {
	for _, id := range slices.Collect(c.host.Stored()) {
		ctx, cancel := context.WithTimeout(c.life, trustTimeouts*c.timeout)
		err := c.await(ctx, func(s *directory.State) bool {
			name, claimable := s.Claimable(id)
			_, taken := s.Group(name)
			return !claimable || taken || c.isKept(id)
		})
		cancel()
		if err != nil {
			return
		}
	}
}

// metProcesses lists the processes that this one has contacted during discovery. Any of them may store groups.
type metProcesses struct {
	mu  sync.Mutex
	ids []raft.PeerID
}

func (m *metProcesses) add(id raft.PeerID) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if len(m.ids) < directory.MaxProcesses && !slices.Contains(m.ids, id) {
		m.ids = append(m.ids, id)
	}
}

func (m *metProcesses) allAmong(ids []raft.PeerID) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return !slices.ContainsFunc(m.ids, func(id raft.PeerID) bool { return !slices.Contains(ids, id) })
}

// awaitMet delays this process's registration in a cluster whose directory is new. It waits, with a timeout, until
// every process found by discovery has joined the directory group.
//
// A new directory must learn the groups of all running processes, but waits only for its own members to register. The
// delay gives the other processes time to become members. None is missed: the initial voters have contacted the seed
// processes, which have been in contact with every process.
func (c *Cluster) awaitMet() {
	for c.dir.age() < trustTimeouts*c.timeout && !c.met.allAmong(c.members()) {
		var isNew bool
		c.dir.read(func(s *directory.State) { isNew = s.IsNew() })
		if !isNew || !sleep(c.life, c.timeout/retriesPerTimeout) {
			return
		}
	}
}

// lookUp returns the group's up-to-date record in the cluster's directory, or an empty record. A new directory may be
// incomplete, so on a miss lookUp gives the processes time to report their groups.
func (c *Cluster) lookUp(ctx context.Context, name string) (directory.Group, error) {
	var why error
	for {
		if err := c.sync(ctx); err != nil && why != nil && ctx.Err() != nil {
			return directory.Group{}, fmt.Errorf("%w: %w", context.Cause(ctx), why)
		} else if err != nil {
			return directory.Group{}, err
		}
		g := c.dir.group(name)
		if g.Phase != "" {
			return g, nil
		}
		why = c.whyIncomplete()
		if why == nil {
			return c.dir.group(name), nil
		}
		if !sleep(ctx, c.timeout/retriesPerTimeout) {
			return g, fmt.Errorf("%w: %w", context.Cause(ctx), why)
		}
	}
}

// whyIncomplete returns an error if the cluster's directory is so new that it may still lack some existing groups.
func (c *Cluster) whyIncomplete() (why error) {
	age, settling := c.dir.age(), trustTimeouts*c.timeout
	if age >= max(settling, c.opts.DeadAfter) {
		return nil
	}
	c.dir.read(func(s *directory.State) {
		// Call c.members inside this callback, so that the member list is at least as recent as the state s.
		switch awaited, inherits := s.Awaited(c.members()); {
		case len(awaited) > 0 && (inherits || age < settling):
			why = fmt.Errorf("the directory is new, and the processes %v may have groups that it lacks; "+
				"start them, or wait for Options.DeadAfter", awaited)
		case inherits && age < settling:
			why = errors.New("the directory is new, and is still adopting the existing groups")
		}
	})
	return why
}
