package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/jraft-go/jraft/autopilot"
	"github.com/jraft-go/jraft/cluster/internal/rpc"
	"github.com/jraft-go/jraft/internal/operate/adminjson"
	"github.com/jraft-go/jraft/internal/operate/clusterhealth"
	"github.com/jraft-go/jraft/internal/operate/directory"
	"github.com/jraft-go/jraft/internal/operate/notice"
	"github.com/jraft-go/jraft/internal/operate/relay"
	"github.com/jraft-go/jraft/raft"
)

// operator is embedded in Cluster to give admin.ClusterHandler access to the cluster's internals, without exporting a
// field or method.
type operator = clusterhealth.Handle

// operatorService names the RPC service through which processes relay admin HTTP requests to each other; see package
// relay.
const operatorService = "operator"

func (c *Cluster) startOperator() error {
	o := clusterhealth.New(operated{c}, c.log)
	c.operator = clusterhealth.Wrap(o)
	c.atStop(o.Close)
	c.rpc.Handle(operatorService, rpc.Service{Allow: c.allowProcess, Serve: o.Answer})
	return nil
}

// operated implements [clusterhealth.Cluster], so that Cluster need not export its methods.
type operated struct{ *Cluster }

// Pilot implements [clusterhealth.Cluster].
func (c operated) Pilot() *autopilot.Pilot { return c.pilot }

// Sync implements [clusterhealth.Cluster].
func (c operated) Sync(ctx context.Context) error { return c.sync(ctx) }

// Call implements [clusterhealth.Cluster].
func (c operated) Call(ctx context.Context, to raft.PeerID, message []byte) ([]byte, error) {
	var p directory.Process
	c.dir.read(func(s *directory.State) { p, _ = s.Process(to) })
	if p.ID == "" {
		return nil, fmt.Errorf("%w: %w", relay.ErrNotSent, directory.ErrNoProcess)
	}
	answer, err := c.rpc.Call(ctx, p.Peer(), operatorService, message)
	if errors.Is(err, rpc.ErrNotServed) {
		err = undelivered{err}
	}
	return answer, err
}

// undelivered marks an error as [relay.ErrNotSent], and keeps its text.
type undelivered struct{ error }

// Is is for [errors.Is].
func (undelivered) Is(target error) bool { return target == relay.ErrNotSent }

// Lists implements [clusterhealth.Cluster].
func (c operated) Lists(id raft.PeerID) (listed bool) {
	c.dir.read(func(s *directory.State) { _, listed = s.Process(id) })
	return listed
}

// Stray implements [clusterhealth.Cluster].
func (c operated) Stray(id raft.GroupID) (name string, deleted bool) {
	c.dir.read(func(s *directory.State) { name, deleted = s.NameOf(id), s.Dead(id) })
	return name, deleted
}

// Intent implements [clusterhealth.Cluster].
func (c operated) Intent() clusterhealth.Intent {
	out := clusterhealth.Intent{Replicas: c.opts.Replicas}
	c.dir.read(func(s *directory.State) {
		out.Paused = s.Paused
		for _, p := range s.Processes() {
			out.Processes = append(out.Processes, adminjson.ClusterProcess{
				ID: p.ID, Addr: p.Addr, Zone: p.Zone,
				Drained: p.State != notice.Active, Retired: p.State == notice.Retired,
				NoLeaders: p.NoLeaders,
			})
		}
		for g := range s.Groups() {
			out.Groups = append(out.Groups, intended(g))
			if !g.Staged() {
				continue
			}
			named := s.Resolve(directory.RealName(g.Name))
			if named.Phase != directory.Deleting && named.Created > g.Created {
				out.Returned = append(out.Returned, named.Name)
			}
		}
	})
	return out
}

func intended(g directory.Group) adminjson.ClusterGroup {
	out := adminjson.ClusterGroup{Name: g.Name, Group: g.ID, Replicas: slices.Clone(g.Replicas)}
	if g.Phase == directory.Deleting {
		out.State = adminjson.Deleting
	} else if g.Phase == directory.Placing || g.Phase == directory.Founding || g.Staged() {
		out.State = adminjson.Creating
	}
	return out
}

// ActiveLabels implements [clusterhealth.Cluster].
func (c operated) ActiveLabels() (labels []map[string]string) {
	c.dir.read(func(s *directory.State) {
		for _, p := range s.Processes() {
			if p.State == notice.Active {
				labels = append(labels, p.Labels)
			}
		}
	})
	return labels
}

// Lookup implements [clusterhealth.Cluster].
func (c operated) Lookup(name string) (adminjson.ClusterGroup, bool) {
	g := c.dir.group(name)
	return intended(g), g.Phase == directory.Ready
}

// RepairStatus implements [clusterhealth.Cluster].
func (c operated) RepairStatus() *clusterhealth.RepairStatus {
	s := c.repairLoop.Status()
	if !s.Active {
		return nil
	}
	out := &clusterhealth.RepairStatus{
		Dead: s.Dead, Crashing: s.Crashing, Restarting: s.Restarting, Partitioned: s.Partitioned,
	}
	out.Repair = adminjson.Repair{
		Waiting: s.Waiting, Obstacle: s.Obstacle, Pending: max(0, s.Pending-len(s.Moves)),
	}
	for _, m := range s.Moves {
		out.Moves = append(out.Moves, adminjson.Move{
			Group: string(m.Group), Kind: m.Kind, From: m.From, To: m.To, Phase: m.Phase,
		})
	}
	return out
}

// Adopt implements [clusterhealth.Cluster].
func (c operated) Adopt(ctx context.Context, g adminjson.GroupRow) error {
	name, _ := c.Stray(g.Group)
	// Ignore the error: g.Life, a hexadecimal ID, may be empty, which correctly yields 0.
	life, _ := strconv.ParseUint(g.Life, 16, 64)
	return c.order(ctx, "adopt "+string(g.Group), directory.Command{Adopt: &directory.Adopt{
		Name: name, ID: g.Group, Replicas: slices.Concat(g.Voters, g.Learners),
		Voters: len(g.Voters), Conf: g.Index, Limit: directory.MaxGroups, Life: life,
	}})
}

// Drain implements [clusterhealth.Cluster].
func (c operated) Drain(ctx context.Context, id raft.PeerID, retire bool) error {
	state := notice.Drained
	if retire {
		state = notice.Retired
	}
	err := c.order(ctx, "drain "+string(id),
		directory.Command{SetState: &directory.SetState{ID: id, State: state}})
	if errors.Is(err, directory.ErrRetired) {
		// The process is already barred from hosting replicas, permanently.
		return nil
	}
	return err
}

// DrainLeaders implements [clusterhealth.Cluster].
func (c operated) DrainLeaders(ctx context.Context, id raft.PeerID) error {
	return c.order(ctx, "drain the leaders of "+string(id), directory.Command{NoLeaders: id})
}

// Undrain implements [clusterhealth.Cluster].
func (c operated) Undrain(ctx context.Context, id raft.PeerID) error {
	return c.order(ctx, "undrain "+string(id),
		directory.Command{SetState: &directory.SetState{ID: id, State: notice.Active}})
}

// Pause implements [clusterhealth.Cluster].
func (c operated) Pause(ctx context.Context, paused bool) error {
	return c.order(ctx, "pause or resume", directory.Command{Pause: &paused})
}

// order proposes an operator's change to the cluster's directory. An error has the outcome NotAppended if the change
// was rejected, and Unknown if it may have taken effect.
func (c operated) order(ctx context.Context, op string, cmd directory.Command) error {
	err := c.propose(ctx, cmd)
	for _, refusal := range []error{
		directory.ErrFull, directory.ErrTaken, directory.ErrNoProcess, directory.ErrRetired,
	} {
		if errors.Is(err, refusal) {
			return callError(op, "", raft.NotAppended, fmt.Errorf("%w: %w", clusterhealth.ErrRefused, err))
		}
	}
	return callError(op, "", raft.Unknown, err)
}
