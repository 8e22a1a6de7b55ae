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

// A process may store groups that the directory lacks, because that was lost or has gone back in
// time. It claims their names at once. A group is served again when it has shown that it works: a
// replica alone may be what a deletion has left.

var errForeign = errors.New("most voters of the group are no processes of this cluster")

// claim has the directory record the group of a replica, which is nil if it can't be started.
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
		// Version 1 can record only a group that works.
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
	// Otherwise this cluster would take the group away from the one that they belong to.
	members := c.members()
	outsiders := slices.DeleteFunc(voters, func(id raft.PeerID) bool {
		return slices.Contains(members, id)
	})
	if claim.Works = 2*len(outsiders) < claim.Voters; !claim.Works {
		return errForeign
	}
	err := c.propose(ctx, directory.Command{Claim: &claim})
	if errors.Is(err, directory.ErrTaken) {
		return nil // the verdict names the group as unlisted
	}
	return err
}

// members returns those of the directory. They include processes that have not joined yet.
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

// awaitClaims returns when the names of the stored groups are taken, or no more are being taken.
func (c *Cluster) awaitClaims() {
	for _, id := range slices.Collect(c.host.Stored()) {
		ctx, cancel := context.WithTimeout(c.life, trustTimeouts*c.timeout)
		err := c.await(ctx, func(s *directory.State) bool {
			name, claimable := s.Claimable(id)
			_, taken := s.Group(name)
			return !claimable || taken
		})
		if cancel(); err != nil {
			return
		}
	}
}

// metProcesses are those that this one has met while it looked for the directory. Any of them may
// store groups.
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

// awaitMet keeps this process from joining a new directory before those that it has met are
// members, for a limited time. The directory waits until its members have joined. So it waits for
// all that run: its founders have met the seeds, and the seeds have met everybody.
func (c *Cluster) awaitMet() {
	for c.dir.age() < trustTimeouts*c.timeout && !c.met.allAmong(c.members()) {
		var isNew bool
		c.dir.read(func(s *directory.State) { isNew = s.IsNew() })
		if !isNew || !sleep(c.life, c.timeout/retriesPerTimeout) {
			return
		}
	}
}

// lookUp returns the current record of a name. A new directory says that there is none only when
// the processes have had time to claim their groups.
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

// whyIncomplete returns why the directory may lack a group that exists, or nil.
func (c *Cluster) whyIncomplete() (why error) {
	age, settling := c.dir.age(), trustTimeouts*c.timeout
	if age >= max(settling, c.opts.DeadAfter) {
		return nil
	}
	c.dir.read(func(s *directory.State) {
		switch awaited, inherits := s.Awaited(c.members()); { // those are no older than the state
		case len(awaited) > 0 && (inherits || age < settling):
			why = fmt.Errorf("the directory is new, and the processes %v may have groups that it lacks; "+
				"start them, or wait for Options.DeadAfter", awaited)
		case inherits && age < settling:
			why = errors.New("the directory is new, and still takes in the groups that exist")
		}
	})
	return why
}
