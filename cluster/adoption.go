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

// A process may store groups that the directory group doesn't know, because the directory group was lost or rolled
// back. The process at once records their names in the directory group, which is called claiming them. But clients
// reach such a group only after it has been seen to work, because a single replica may be the leftover of a deletion.

var errForeign = errors.New("most voters of the group are not processes of this cluster")

// claim records the group of a local replica in the directory group. n is nil if the replica can't be started.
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
		// Format version 1 can record only a group that works, so continue after ErrVersion.
		if err != nil && !errors.Is(err, directory.ErrTaken) &&
			(n == nil || !errors.Is(err, raft.ErrVersion)) {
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
	if claim.Works = 2*len(outsiders) < claim.Voters; !claim.Works {
		return errForeign
	}
	err := c.propose(ctx, directory.Command{Claim: &claim})
	if errors.Is(err, directory.ErrTaken) {
		return nil // the health verdict reports the group as unlisted
	}
	return err
}

// members returns the members of the directory group, including processes that have not registered yet.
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

// awaitClaims waits until the directory group has recorded the names of all groups that this process stores. It gives
// up if the wait for one name times out.
func (c *Cluster) awaitClaims() {
	for _, id := range slices.Collect(c.host.Stored()) {
		ctx, cancel := context.WithTimeout(c.life, trustTimeouts*c.timeout)
		err := c.await(ctx, func(s *directory.State) bool {
			name, claimable := s.Claimable(id)
			_, taken := s.Group(name)
			return !claimable || taken || c.isKept(id)
		})
		if cancel(); err != nil {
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

// awaitMet delays this process's registration with a new directory group until all processes in c.met are members of
// that group. The wait is limited.
//
// A new directory group waits for its members to register. With this delay, it waits for all running processes: its
// initial voters have contacted the seeds, and the seeds have been in contact with every process.
func (c *Cluster) awaitMet() {
	for c.dir.age() < trustTimeouts*c.timeout && !c.met.allAmong(c.members()) {
		var isNew bool
		c.dir.read(func(s *directory.State) { isNew = s.IsNew() })
		if !isNew || !sleep(c.life, c.timeout/retriesPerTimeout) {
			return
		}
	}
}

// lookUp returns the current record of a name. If the directory group is new, lookUp reports a name as unused only
// after the processes have had time to claim their groups.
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
		if why = c.whyIncomplete(); why == nil {
			return c.dir.group(name), nil
		}
		if !sleep(ctx, c.timeout/retriesPerTimeout) {
			return g, fmt.Errorf("%w: %w", context.Cause(ctx), why)
		}
	}
}

// whyIncomplete returns why the directory group may lack the record of an existing group, or nil.
func (c *Cluster) whyIncomplete() (why error) {
	age, settling := c.dir.age(), trustTimeouts*c.timeout
	if age >= max(settling, c.opts.DeadAfter) {
		return nil
	}
	c.dir.read(func(s *directory.State) {
		switch awaited, inherits := s.Awaited(c.members()); { // read members here, so that they are no older than s
		case len(awaited) > 0 && (inherits || age < settling):
			why = fmt.Errorf("the directory is new, and the processes %v may have groups that it lacks; "+
				"start them, or wait for Options.DeadAfter", awaited)
		case inherits && age < settling:
			why = errors.New("the directory is new, and is still adopting the existing groups")
		}
	})
	return why
}
