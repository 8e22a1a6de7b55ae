package history

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"
	"time"

	"github.com/jraft-go/jraft/internal/kv/kvtest"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
	"github.com/jraft-go/jraft/typed"
)

// This file plays histories in which a program drops its old commands by the manual's rule, and members start empty afterwards.
// The group keeps the default limits of its log, and stays so small that the logs keep entry 1.

// oldCommandsStayGone names the check that no member stops, or gets another state, because it replays a command that a
// release has dropped or changed.
const oldCommandsStayGone = "old commands stay gone"

// roll is the state of the program. Each command records its item with the release that has run it.
type roll struct{ Items typed.Map[int, int] }

// rollRelease is one release of the program. Release n has version n, and the commands "add-n" and perhaps "add-(n-1)".
type rollRelease struct {
	app   *typed.App[roll]
	add   *typed.CommandOf[int, struct{}]
	items *typed.QueryOf[struct{}, map[int]int]
}

// fate is what a release has done with the command of its predecessor.
type fate int

const (
	kept fate = iota
	dropped
	// changed stands for a dropped check: a replay of the command succeeds, but has another effect.
	changed
)

func newRollRelease(n int, old fate) rollRelease {
	r := rollRelease{app: typed.New[roll](typed.Isolated())}
	register := func(n, value int) *typed.CommandOf[int, struct{}] {
		return typed.Command(r.app, fmt.Sprint("add-", n), func(s *roll, _ raft.Entry, item int) (struct{}, error) {
			s.Items.Set(item, value)
			return struct{}{}, nil
		}, typed.Since(uint32(n)))
	}
	r.add = register(n, n)
	if old == kept && n > 1 {
		register(n-1, n-1)
	} else if old == changed {
		register(n-1, -1)
	}
	r.items = typed.Query(r.app, "items", func(s *roll, _ struct{}) (map[int]int, error) {
		all := map[int]int{}
		for item, value := range s.Items.All() {
			all[item] = value
		}
		return all, nil
	})
	return r
}

type rollMember struct {
	raft.Peer
	dir string
	// store is nil if the member keeps its Maps in memory.
	store   *kvtest.Disk
	release rollRelease
	// node is nil while the member is down.
	node *node.Node
	link transport.Transport
}

func (m *rollMember) isFull() bool { return m.Priority != raft.Witness }

// releasesRun is the state of one history of [PlayReleases]. Only its first goroutine starts and stops members.
type releasesRun struct {
	recorder
	dir     string
	logger  *slog.Logger
	network *transport.Network
	first   []raft.Peer
	members []*rollMember
	// added and disks count the members and the directories so far.
	added, disks int
	// release is what the members start with, and number is its version.
	release rollRelease
	number  int
	// sent has the release with which each item was sent. acknowledged lists the items whose commands have succeeded.
	sent         []int
	acknowledged []int
}

type releasesOperation struct {
	name string
	play func(*releasesRun, dice) bool
}

var releasesOperations = []releasesOperation{
	{"drop a command", func(r *releasesRun, d dice) bool { return r.replaceCommand(dropped, d) }},
	{"drop a check", func(r *releasesRun, d dice) bool { return r.replaceCommand(changed, d) }},
	{"empty a member", (*releasesRun).emptyMember},
	{"add a member", (*releasesRun).addMember},
	{"remove a member", (*releasesRun).removeMember},
}

// ReleasesEvents returns the names in Result.Counts that enough histories of [PlayReleases] must all reach.
func ReleasesEvents() (names []string) {
	for _, o := range releasesOperations {
		names = append(names, o.name)
	}
	return names
}

// PlayReleases plays a history that begins by dropping a command or a check. Call it under a virtual clock, with an empty
// directory. The optional names select the later operations.
func PlayReleases(seed uint64, dir string, logger *slog.Logger, only ...string) Result {
	r := &releasesRun{recorder: recorder{began: time.Now()}, dir: dir, logger: logger, network: transport.NewNetwork(seed),
		release: newRollRelease(1, kept), number: 1}
	r.Counts = map[string]int{}
	r.mu.Lock()
	defer r.mu.Unlock()

	d := newDice(seed, 0)
	for _, priority := range pick(d, [][]int{{0, 0, 0}, {0, 0, 0}, {0, raft.Witness, 0}}) {
		r.first = append(r.first, r.newMember(priority, d).Peer)
	}
	for _, m := range r.members {
		r.start(m, node.BootstrapIfEmpty)
	}
	writing, stopWriting := context.WithCancel(context.Background())
	r.spawn(func() { r.keepAdding(writing, newDice(seed, 1)) })
	r.waitFor("a command succeeds", func() bool { return len(r.acknowledged) > 0 })
	r.awaitAgreement()

	choices := filter(releasesOperations, func(o releasesOperation) bool { return len(only) == 0 || slices.Contains(only, o.name) })
	o := pick(d, releasesOperations[:2])
	for i := uint64(0); i < 7 && o.play != nil && len(r.Failures) == 0; i++ {
		r.logf("-- %s", o.name)
		if o.play(r, newDice(seed, 2+i)) {
			r.Counts[o.name]++
		}
		r.awaitAgreement()
		o = pick(d, choices)
	}
	stopWriting()
	r.unlocked(r.background.Wait)
	for _, m := range r.members {
		r.stop(m)
	}
	return r.Result
}

func (r *releasesRun) newMember(priority int, d dice) *rollMember {
	r.added++
	id := fmt.Sprint("n", r.added)
	m := &rollMember{Peer: raft.Peer{ID: raft.PeerID(id), Addr: id + ":1", Priority: priority}}
	r.replaceDisk(m, d)
	// The delay lets a restart fall into an install.
	link := transport.Link{DelayMin: time.Millisecond, DelayMax: 60 * time.Millisecond}
	for _, other := range r.members {
		r.network.SetLink(m.Addr, other.Addr, link)
		r.network.SetLink(other.Addr, m.Addr, link)
	}
	r.members = append(r.members, m)
	return m
}

func (r *releasesRun) replaceDisk(m *rollMember, d dice) {
	r.disks++
	m.dir, m.store = filepath.Join(r.dir, fmt.Sprint(r.disks)), nil
	if m.isFull() && d.oneIn(2) {
		m.store = &kvtest.Disk{}
	}
}

func (r *releasesRun) start(m *rollMember, mode node.BootstrapMode) {
	r.logf("start %s with release %d, on disk: %t", m.ID, r.number, m.store != nil)
	m.release, m.link = r.release, r.network.Transport(m.Addr)
	o := node.Options{ID: m.ID, Dir: m.dir, Transport: m.link, Witness: !m.isFull(), Bootstrap: node.BootstrapNever,
		StateMachine: m.release.app.NewMachine(), Version: m.release.app.Version(), HeartbeatInterval: time.Second / 3, Logger: r.logger}
	if slices.Contains(r.first, m.Peer) {
		o.Peers, o.Bootstrap = r.first, mode
	}
	if m.store != nil {
		o.State = m.store
	}
	var n *node.Node
	var err error
	r.unlocked(func() { n, err = node.Start(o) })
	if err != nil {
		r.failf(oldCommandsStayGone, "%s does not start: %v", m.ID, errors.Join(err, m.link.Close()))
		return
	}
	m.node = n
}

func (r *releasesRun) stop(m *rollMember) {
	n := m.node
	if n == nil {
		return
	}
	r.logf("stop %s", m.ID)
	m.node = nil
	var err error
	r.unlocked(func() { err = errors.Join(n.Err(), n.Stop(context.Background()), m.link.Close()) })
	if err != nil {
		r.failf(oldCommandsStayGone, "%s has failed: %v", m.ID, err)
	}
}

func (r *releasesRun) restart(m *rollMember) {
	r.stop(m)
	r.start(m, node.BootstrapNever)
}

// call runs f on a member, with a deadline.
func (r *releasesRun) call(m *rollMember, f func(context.Context, *node.Node, rollRelease) error) (err error) {
	n, release := m.node, m.release
	if n == nil {
		return raft.ErrStopped
	}
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	defer cancel()
	r.unlocked(func() { err = f(ctx, n, release) })
	return err
}

// keepAdding calls the newest command of each member's release.
func (r *releasesRun) keepAdding(ctx context.Context, d dice) {
	for ; ctx.Err() == nil; r.pause(d.upTo(time.Second)) {
		m, item := pick(d, filter(r.members, (*rollMember).isFull)), len(r.sent)
		r.sent = append(r.sent, int(m.release.app.Version()))
		err := r.call(m, func(ctx context.Context, n *node.Node, release rollRelease) error {
			_, err := release.add.Do(ctx, n, item)
			return err
		})
		if err == nil {
			r.acknowledged = append(r.acknowledged, item)
		}
	}
}

// waitFor fails the history if a member fails, or if the condition does not come true.
func (r *releasesRun) waitFor(what string, holds func() bool) bool {
	ended := r.await(3*time.Minute, func() bool {
		for _, m := range filter(r.members, func(m *rollMember) bool { return m.node != nil && m.node.Err() != nil }) {
			r.stop(m)
		}
		return len(r.Failures) > 0 || holds()
	})
	if !ended {
		r.failf(everythingEnds, "it never happens that %s", what)
	}
	return len(r.Failures) == 0
}

// awaitAgreement waits until every member has its vote, and checks the state of each.
func (r *releasesRun) awaitAgreement() {
	for _, m := range r.members {
		r.waitFor(fmt.Sprint(m.ID, " has caught up"), func() bool {
			if m.isFull() && !r.checkItems(m) {
				return false
			}
			// Check NoVote after the query, as /readyz does. An emptied member learns of its lost vote only while it catches up.
			s := m.node.Status()
			return s.Leader.ID != "" && s.Configuration.Index > 1 && len(s.NoVote) == 0
		})
	}
}

// checkItems reports whether the member has answered a query.
func (r *releasesRun) checkItems(m *rollMember) bool {
	acknowledged := r.acknowledged
	var items map[int]int
	err := r.call(m, func(ctx context.Context, n *node.Node, release rollRelease) (err error) {
		items, err = release.items.Do(ctx, n, struct{}{})
		return err
	})
	if err != nil {
		return false
	}
	for _, item := range acknowledged {
		if value, ok := items[item]; !ok {
			r.failf(nothingIsLost, "%s lacks item %d", m.ID, item)
		} else if value != r.sent[item] {
			r.failf(oldCommandsStayGone, "%s has replayed item %d of release %d with a later release", m.ID, item, r.sent[item])
		}
	}
	return true
}

// replaceCommand rolls out a release with a new command. Once every member has a later snapshot, it rolls out a release in which
// the old command has the given fate.
func (r *releasesRun) replaceCommand(old fate, d dice) bool {
	r.number++
	r.rollOut(newRollRelease(r.number, kept), d)
	r.waitFor("the new command succeeds", func() bool { return r.sent[r.acknowledged[len(r.acknowledged)-1]] == r.number })
	for _, m := range filter(r.members, (*rollMember).isFull) {
		r.waitFor(fmt.Sprint(m.ID, " takes a snapshot"), func() bool {
			return r.call(m, func(ctx context.Context, n *node.Node, _ rollRelease) (err error) {
				if _, err = n.Read(ctx); err == nil {
					_, err = n.Snapshot(ctx)
				}
				return err
			}) == nil
		})
	}
	r.rollOut(newRollRelease(r.number, old), d)
	return true
}

func (r *releasesRun) rollOut(next rollRelease, d dice) {
	r.release = next
	for _, m := range r.members {
		if len(r.Failures) == 0 {
			r.restart(m)
			r.pause(d.upTo(3 * time.Second))
		}
	}
}

func (r *releasesRun) emptyMember(d dice) bool {
	m := pick(d, r.members)
	r.stop(m)
	r.replaceDisk(m, d)
	r.start(m, pick(d, []node.BootstrapMode{node.BootstrapNever, node.BootstrapIfEmpty}))
	r.disturb(m, d)
	return true
}

// disturb may restart the empty member or the leader while the member catches up. A witness that leads sends its log, as the
// manual says, so a group with a witness keeps its leader.
func (r *releasesRun) disturb(empty *rollMember, d dice) {
	r.pause(d.upTo(time.Second))
	victims := filter(r.members, func(m *rollMember) bool {
		return m == empty || (r.first[1].Priority != raft.Witness && m.node != nil && m.node.Status().Role == node.Leader)
	})
	if d.oneIn(2) {
		r.restart(pick(d, victims))
	}
}

func (r *releasesRun) addMember(d dice) bool {
	if len(r.members) == 5 {
		return false
	}
	m := r.newMember(0, d)
	r.start(m, node.BootstrapNever)
	r.change(node.AddLearner(m.Peer))
	r.disturb(m, d)
	return r.change(node.Promote(m.ID))
}

func (r *releasesRun) removeMember(d dice) bool {
	if len(r.members) == 3 {
		return false
	}
	m := pick(d, r.members[3:])
	r.members = filter(r.members, func(other *rollMember) bool { return other != m })
	defer r.stop(m)
	return r.change(node.Remove(m.ID))
}

func (r *releasesRun) change(c node.Change) bool {
	return r.waitFor("the members have changed", func() bool {
		return r.call(r.members[0], func(ctx context.Context, n *node.Node, _ rollRelease) error {
			_, err := n.ChangePeers(ctx, c)
			return err
		}) == nil
	})
}
