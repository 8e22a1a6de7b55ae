package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"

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
		if err != nil && !errors.Is(err, directory.ErrTaken) {
			return err
		}
	}
	if n == nil {
		return nil
	}
	if _, err := n.Read(ctx); err != nil {
		return err
	}
	if hasEnded(n) {
		return c.reportEnded(ctx, id)
	}
	if c.awaitsBackup(n) {
		return errRestoring
	}
	describe()
	// Otherwise this cluster would take the group away from the one that they belong to.
	c.dir.read(func(s *directory.State) { claim.Works = 2*len(s.Peers(voters)) > len(voters) })
	if !claim.Works {
		return errForeign
	}
	err := c.propose(ctx, directory.Command{Claim: &claim})
	if errors.Is(err, directory.ErrTaken) {
		return nil // the verdict names the group as unlisted
	}
	return err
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

// lookUp returns the current record of a name. A new directory says that there is none only when the
// processes have had time to claim their groups.
func (c *Cluster) lookUp(ctx context.Context, name string) (directory.Group, error) {
	var why error
	for {
		if err := c.sync(ctx); err != nil {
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
	conf := c.pilot.Node().Status().Configuration
	members := idsOf(conf.Members())
	c.dir.read(func(s *directory.State) {
		switch awaited := s.Awaited(members); {
		case len(awaited) > 0 && (s.Inherits() || age < settling):
			why = fmt.Errorf("the directory is new, and the processes %v may have groups that it lacks; "+
				"start them, or wait until they are replaced", awaited)
		case s.Inherits() && age < settling:
			why = errors.New("the directory is new, and still takes in the groups that exist")
		}
	})
	return why
}
