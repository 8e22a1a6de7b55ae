package matrix

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/placement"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/test/internal/table"
)

// subjectState is the state of an operation's subject when the condition begins.
type subjectState int

const (
	// uninvolved means that the operation has no subject.
	uninvolved subjectState = iota
	follower
	leading
	// dead means that the subject is gone for good.
	dead
	// emptied means that the subject has lost its disk. The operation starts it again.
	emptied
)

// operation is something that an operator asks for, or that the library does by itself.
type operation struct {
	name    string
	layers  layer
	subject subjectState
	// joins is the number of empty machines that the operation starts. If there are two, either will do.
	joins int
	// leaves is true if the operation takes the subject out of its groups. The subject is then switched off.
	leaves bool
	// needsCommands is true if the operation needs a majority that stores commands.
	needsCommands bool
	// blockedBy has the harms to the subject that rightly prevent the operation.
	blockedBy harm
	// delay makes the condition last longer before the operation begins.
	delay time.Duration
	// prepare runs before the condition begins.
	prepare func(*world, context.Context) error
	// do makes one attempt. It is nil if the library acts by itself.
	do func(*world, context.Context) error
	// effect returns an error unless the operation has had its effect.
	effect func(*world) error
}

var operations = []operation{
	{name: "add", layers: nodes, joins: 1, do: (*world).add, effect: (*world).newcomerVotes},
	{name: "add", layers: pilots | clusters, joins: 1, effect: (*world).newcomerServes},
	{name: "remove", layers: nodes, subject: follower, leaves: true, do: (*world).remove, effect: (*world).subjectIsGone},
	{name: "replace", layers: nodes | pilots, subject: follower, joins: 1, leaves: true, do: (*world).replace, effect: (*world).subjectIsReplaced},
	{name: "replace-leader", layers: nodes, subject: leading, joins: 1, leaves: true, do: (*world).replace, effect: (*world).subjectIsReplaced},
	{name: "replace-dead", layers: nodes, subject: dead, joins: 1, leaves: true, do: (*world).replace, effect: (*world).subjectIsReplaced},
	{name: "replace-dead", layers: pilots | clusters, subject: dead, joins: 2, leaves: true, effect: (*world).subjectIsReplaced},
	{name: "replace-dead", layers: hosts, subject: dead, joins: 2, leaves: true, do: (*world).drain, effect: (*world).subjectIsReplaced},
	{name: "replace-dead-late", layers: pilots | clusters, subject: dead, joins: 2, leaves: true, delay: 2 * deadAfter,
		effect: (*world).subjectIsReplaced},
	{name: "drain-dead", layers: clusters, subject: dead, joins: 2, leaves: true, do: (*world).drain, effect: (*world).subjectIsReplaced},
	{name: "leave", layers: pilots, subject: follower, joins: 2, leaves: true, blockedBy: absent,
		do: (*world).leave, effect: (*world).subjectIsReplaced},
	{name: "leave-leader", layers: pilots, subject: leading, joins: 2, leaves: true, blockedBy: absent,
		do: (*world).leave, effect: (*world).subjectIsReplaced},
	{name: "drain", layers: hosts | clusters, subject: follower, joins: 2, leaves: true, do: (*world).drain, effect: (*world).subjectIsReplaced},
	{name: "move", layers: hosts, subject: follower, joins: 1, do: (*world).move, effect: (*world).replicaHasMoved},
	{name: "rebalance", layers: hosts, joins: 1, do: (*world).rebalance, effect: (*world).newcomerServes},
	{name: "transfer", layers: nodes, subject: follower, blockedBy: unsuitable, do: (*world).transferToSubject, effect: (*world).subjectLeads},
	{name: "drain-leaders", layers: hosts, subject: follower, do: (*world).drainLeaders, effect: (*world).subjectLeadsNothing},
	{name: "snapshot", layers: nodes, subject: follower, blockedBy: full | stalled | saveless, do: (*world).snapshot, effect: (*world).hasSnapshot},
	{name: "backup", layers: nodes | hosts | clusters, subject: follower, blockedBy: unsuitable | saveless,
		do: (*world).backUp, effect: (*world).backupIsComplete},
	{name: "restore", layers: nodes | hosts | clusters, subject: follower, blockedBy: unsuitable | saveless, needsCommands: true,
		prepare: (*world).backUp, do: (*world).restore, effect: (*world).backupIsRestored},
	{name: "restart", layers: allLayers, subject: follower, blockedBy: absent, do: (*world).restart, effect: (*world).subjectFollows},
	{name: "restart-leader", layers: nodes, subject: leading, blockedBy: absent, do: (*world).restart, effect: (*world).subjectFollows},
	{name: "rebuild", layers: nodes | pilots | clusters, subject: emptied, blockedBy: unsuitable, effect: (*world).subjectIsRebuilt},
	{name: "rebuild", layers: hosts, subject: emptied, blockedBy: unsuitable, do: (*world).rebuild, effect: (*world).subjectIsRebuilt},
	{name: "create", layers: clusters, needsCommands: true, do: (*world).create, effect: (*world).newGroupCommits},
}

// lateNews is how long after a call's result the members may learn of its effect.
const lateNews = 2 * heartbeat

func (w *world) changePeers(ctx context.Context, changes ...node.Change) error {
	return w.onMember(w.via(), firstGroup, func(n *node.Node) error {
		_, err := n.ChangePeers(ctx, changes...)
		return err
	})
}

func (w *world) add(ctx context.Context) error {
	return w.changePeers(ctx, node.Add(w.newcomer.peer()))
}

func (w *world) remove(ctx context.Context) error {
	return w.changePeers(ctx, node.Remove(w.subject.id))
}

func (w *world) replace(ctx context.Context) error {
	return w.changePeers(ctx, node.Add(w.newcomer.peer()), node.Remove(w.subject.id))
}

func (w *world) leave(ctx context.Context) error {
	p := w.subject.process.Load()
	if p == nil {
		return fmt.Errorf("%s is down", w.subject.id)
	}
	if err := p.pilot.Leave(ctx); err != nil || !w.subject.suffers(unsuitable) {
		return err
	}
	// A voter that does not work adds nothing to the failures that its group tolerates, so it may leave before it is replaced.
	return table.Await(ctx, w.subjectIsReplaced)
}

func (w *world) drain(ctx context.Context) error {
	if w.setup.layer == clusters {
		return w.drainInCluster(ctx, w.subject)
	}
	return w.place(ctx, func(c placement.Cluster) (placement.Plan, error) { return c.Drain(ctx, w.subject.id) })
}

// checkConfigurations returns an error unless each group has a committed configuration that is not joint, and is accepted.
func (w *world) checkConfigurations(accept func(raft.Configuration) bool) error {
	for _, g := range w.groups {
		if c := w.configuration(g); c.Joint() || !accept(c) {
			return fmt.Errorf("the members of %s are %v", g, c)
		}
	}
	return nil
}

func lists(c raft.Configuration, m *machine) bool {
	_, listed := c.Peer(m.id)
	return listed
}

func (w *world) newcomerVotes() error {
	return w.checkConfigurations(func(c raft.Configuration) bool { return c.IsVoter(w.newcomer.id) })
}

func (w *world) subjectIsGone() error {
	return w.checkConfigurations(func(c raft.Configuration) bool { return !lists(c, w.subject) })
}

func (w *world) subjectIsReplaced() error {
	return w.checkConfigurations(func(c raft.Configuration) bool { return !lists(c, w.subject) && len(c.Voters) >= w.setup.voters })
}

// serves reports whether a machine has the state of a group, and votes in it. The autopilot may keep it as a learner.
func (w *world) serves(m *machine, group string) bool {
	c, n := w.configuration(group), w.member(m, group)
	if !lists(c, m) || n == nil || n.Err() != nil {
		return false
	}
	s := n.Status()
	return s.Applied > 0 && !s.LacksState && !slices.Contains(s.NoVote, m.id) && (c.IsVoter(m.id) || w.setup.layer == pilots)
}

func (w *world) newcomerServes() error {
	if !slices.ContainsFunc(w.groups, func(g string) bool { return w.serves(w.newcomer, g) }) {
		return fmt.Errorf("%s serves no group; the members of %s are %v", w.newcomer.id, firstGroup, w.configuration(firstGroup))
	}
	return nil
}

func (w *world) move(ctx context.Context) error {
	return w.place(ctx, func(c placement.Cluster) (placement.Plan, error) {
		return c.Move(ctx, firstGroup, w.subject.id, w.newcomer.id)
	})
}

func (w *world) replicaHasMoved() error {
	if c := w.configuration(firstGroup); !c.IsVoter(w.newcomer.id) || lists(c, w.subject) {
		return fmt.Errorf("the members are %v", c)
	}
	if w.member(w.subject, firstGroup) != nil {
		return fmt.Errorf("%s still has its replica", w.subject.id)
	}
	return nil
}

func (w *world) rebalance(ctx context.Context) error {
	return w.place(ctx, func(c placement.Cluster) (placement.Plan, error) { return c.Rebalance(ctx) })
}

func (w *world) rebuild(ctx context.Context) error {
	if err := w.rebalance(ctx); err != nil {
		return err
	}
	return table.Await(ctx, w.subjectIsRebuilt)
}

func (w *world) subjectIsRebuilt() error {
	for _, g := range w.groups {
		if !w.serves(w.subject, g) {
			return fmt.Errorf("%s does not serve %s, whose members are %v", w.subject.id, g, w.configuration(g))
		}
	}
	return nil
}

func (w *world) transferToSubject(ctx context.Context) error {
	return w.transfer(ctx, w.via(), firstGroup, w.subject)
}

func (w *world) subjectLeads() error {
	if s := w.member(w.subject, firstGroup).Status(); s.Role != node.Leader {
		return errors.New(s.String())
	}
	return nil
}

func (w *world) drainLeaders(ctx context.Context) error {
	return w.place(ctx, func(c placement.Cluster) (placement.Plan, error) { return c.DrainLeaders(ctx, w.subject.id) })
}

func (w *world) subjectLeadsNothing() error {
	if s := w.subject.process.Load().host.Status(); s.Leading > 0 {
		return errors.New(s.String())
	}
	return nil
}

func (w *world) snapshot(ctx context.Context) error {
	n := w.member(w.subject, firstGroup)
	w.snapshotDue = n.Status().Applied
	_, err := n.Snapshot(ctx)
	return err
}

func (w *world) hasSnapshot() error {
	if s := w.member(w.subject, firstGroup).Status(); s.Snapshot.Last.Index < w.snapshotDue {
		return fmt.Errorf("the snapshot lacks the entry %d: %v", w.snapshotDue, s)
	}
	return nil
}

func (w *world) restart(ctx context.Context) error {
	if !w.hasStopped {
		w.hasStopped = true
		mayFail := w.subject.suffers(stalled | saveless | absent)
		if err := w.stop(w.subject); err != nil && !mayFail {
			w.Raise(stuck, "the graceful stop has failed: %v", err)
		}
	}
	if err := w.boot(w.subject); err != nil {
		return err
	}
	return table.Await(ctx, w.subjectFollows)
}

// subjectFollows checks that the subject runs, and knows the leader of each group that lists it.
func (w *world) subjectFollows() error {
	for _, g := range w.groups {
		n := w.member(w.subject, g)
		if lists(w.configuration(g), w.subject) && (n == nil || n.Err() != nil || n.Status().Leader.ID == "") {
			return fmt.Errorf("%s follows no leader of %s", w.subject.id, g)
		}
	}
	return nil
}

func (w *world) create(ctx context.Context) error {
	return w.via().process.Load().cluster.Create(ctx, "new")
}

func (w *world) newGroupCommits() error {
	return w.Eventually(30*time.Second, "a write", func(context.Context) error { return w.write(w.via(), "new", 0, 5*time.Second) })
}

// backupSource returns the subject, unless a cluster has moved the first group away from it.
func (w *world) backupSource() *machine {
	candidates := append([]*machine{w.subject, w.via()}, w.running()...)
	return candidates[slices.IndexFunc(candidates, func(m *machine) bool { return w.member(m, firstGroup) != nil })]
}

func (w *world) groupsInBackup() []string {
	if w.setup.layer == hosts {
		return w.groups
	}
	return []string{firstGroup}
}

func (w *world) backUp(ctx context.Context) (err error) {
	m := w.backupSource()
	n := w.member(m, firstGroup)
	w.backupBegun = time.Now()
	var out bytes.Buffer
	switch w.setup.layer {
	case clusters:
		w.backup, err = w.request(ctx, m, http.MethodPost, "/backup?timeout=10m&group="+string(n.Status().Group), nil)
		return err
	case hosts:
		err = m.process.Load().host.Backup(ctx, &out)
	default:
		_, err = n.Backup(ctx, &out)
	}
	w.backup = out.Bytes()
	return err
}

func (w *world) backupIsComplete() error {
	for _, g := range w.groupsInBackup() {
		for c := range w.writes.Of(g) {
			if c.WasAcknowledgedBefore(w.backupBegun) && !c.IsIn(w.backup) {
				return fmt.Errorf("the backup lacks the write %s", c.Mark)
			}
		}
	}
	return nil
}

func (w *world) restore(ctx context.Context) (err error) {
	m, begun := w.backupSource(), time.Now()
	n := w.member(m, firstGroup)
	switch w.setup.layer {
	case clusters:
		_, err = w.request(ctx, m, http.MethodPost, "/restore?timeout=10m&group="+string(n.Status().Group), w.backup)
	case hosts:
		err = m.process.Load().host.Restore(ctx, bytes.NewReader(w.backup))
	default:
		err = n.Restore(ctx, bytes.NewReader(w.backup))
	}
	for _, g := range w.groupsInBackup() {
		for c := range w.writes.Of(g) {
			if c.MustBeGone || c.IsIn(w.backup) {
				continue
			}
			c.MayBeGone, c.MustBeGone = true, err == nil && c.WasAcknowledgedBefore(begun)
		}
	}
	return err
}

func (w *world) backupIsRestored() error { return w.checkState(w.backupSource(), firstGroup) }
