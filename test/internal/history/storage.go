package history

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"time"

	"github.com/jraft-go/jraft/internal/vfs"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/snapshot"
	"github.com/jraft-go/jraft/transport"
	"github.com/jraft-go/jraft/typed"
)

// storageRun is the state of one history of [PlayStorage]. Only its first goroutine starts and stops members.
type storageRun struct {
	recorder
	dir     string
	logger  *slog.Logger
	network *transport.Network
	policy  node.SnapshotPolicy
	// atomic is true if no release has the option typed.NoRollback. Otherwise no order fails.
	atomic   bool
	members  []*shopMember
	model    *model
	releases map[edition]shopRelease
	backups  []shopBackup
	answers
}

type shopBackup struct {
	data []byte
	step *step
}

// storageOperation is one step of such a history. It returns false if it was not possible.
type storageOperation struct {
	name string
	play func(*storageRun, dice) bool
}

var storageOperations = []storageOperation{
	{"cut the power of one", (*storageRun).cutPowerOfOne},
	{"cut the power of all", (*storageRun).cutPowerOfAll},
	{"fail a call of a store", (*storageRun).failStore},
	{"fail a read of a command", (*storageRun).failCommand},
	{"lose a store", (*storageRun).loseStore},
	{"change the storage", (*storageRun).changeStorage},
	{"isolate a member", (*storageRun).isolate},
	{"change the release", (*storageRun).changeRelease},
	{"roll a canary back", (*storageRun).tryCanary},
	{"restore a backup", (*storageRun).restoreBackup},
	{"compare the states", (*storageRun).compare},
}

// StorageEvents returns the names in Result.Counts that enough histories of [PlayStorage] must all reach.
func StorageEvents() (names []string) {
	for _, o := range storageOperations {
		names = append(names, o.name)
	}
	for _, s := range sites {
		names = append(names, s.name)
	}
	return append(names, reportBesideOrders, reportBesideRestore)
}

// PlayStorage plays a history of one group, whose members keep their Maps in memory or on disk. Such a member can't run
// in a Host or behind a wrapper, which every [System] needs. Call PlayStorage under a virtual clock, with an empty
// directory. The optional names select the operations.
func PlayStorage(seed uint64, dir string, logger *slog.Logger, only ...string) Result {
	r := &storageRun{recorder: recorder{began: time.Now()}, dir: dir, logger: logger, network: transport.NewNetwork(seed),
		model: newModel(), releases: map[edition]shopRelease{}}
	r.Counts, r.answers = map[string]int{}, newAnswers(r.model.step(0))
	r.mu.Lock()
	defer r.mu.Unlock()

	d := newDice(seed, 0)
	r.setUp(seed, d)
	calling, stopCalling := context.WithCancel(context.Background())
	for client := range uint64(3) {
		r.spawn(func() { r.keepCalling(calling, newDice(seed, 1<<32+client)) })
	}
	for client := range uint64(2) {
		r.spawn(func() { r.keepReporting(calling, newDice(seed, 1<<31+client)) })
	}
	choices := filter(storageOperations, func(o storageOperation) bool { return len(only) == 0 || slices.Contains(only, o.name) })
	for i := uint64(0); i < 10 && len(choices) > 0 && len(r.Failures) == 0; i++ {
		o, own := pick(d, choices), newDice(seed, 2+i)
		r.wait(own.upTo(3 * time.Second))
		r.logf("-- %s", o.name)
		if o.play(r, own) {
			r.Counts[o.name]++
		}
	}
	for _, m := range r.members {
		m.faults.arm(site{}, 0)
	}
	r.wait(2 * time.Second)
	stopCalling()
	r.unlocked(r.background.Wait)
	r.checkEnd(d)
	for _, m := range r.members {
		r.stop(m)
	}
	return r.Result
}

func (r *storageRun) setUp(seed uint64, d dice) {
	r.policy = node.SnapshotPolicy{Entries: pick(d, []int{16, 64, 512}), TrailingEntries: 2, Keep: 1 + d.IntN(2)}
	priorities := pick(d, [][]int{{0}, {0, 0, raft.Witness}, {0, 0, 0}, {0, 0, 0}, {0, 0, 0}})
	r.atomic = !d.oneIn(5)
	first := edition{atomic: r.atomic, indexed: !d.oneIn(3), isolated: r.atomic && !d.oneIn(3)}
	for i, priority := range priorities {
		id, stream := fmt.Sprint("n", i+1), uint64(2+i)<<32
		m := &shopMember{Peer: raft.Peer{ID: raft.PeerID(id), Addr: id + ":1", Priority: priority}, edition: first,
			files: vfs.NewMem(newDice(seed, stream).Rand), onDisk: priority != raft.Witness && !d.oneIn(4),
			faults: &storeFaults{dice: newDice(seed, stream+1), slowest: pick(d, []time.Duration{1, 30, 300}) * time.Millisecond}}
		m.replaceStore(d)
		r.members = append(r.members, m)
	}
	r.connect()
	r.tend()
	// See the limit "A voter fails while the group is new".
	r.waitFor("the group is founded", func() bool {
		return !slices.ContainsFunc(r.members, func(m *shopMember) bool {
			return m.node == nil || m.node.Status().Commit == 0 || len(m.node.Status().NoVote) > 0
		})
	})
}

// connect ends all partitions. The links have a delay, so that entries are in flight during a trial.
func (r *storageRun) connect() {
	for _, from := range r.members {
		for _, to := range r.members {
			r.network.SetLink(from.Addr, to.Addr, transport.Link{DelayMin: time.Millisecond, DelayMax: 20 * time.Millisecond})
		}
	}
}

func (r *storageRun) release(e edition) shopRelease {
	if _, ok := r.releases[e]; !ok {
		r.releases[e] = newShopRelease(e, r.model)
	}
	return r.releases[e]
}

// wait lets the clients go on for a while, and restarts the members that fail meanwhile.
func (r *storageRun) wait(d time.Duration) {
	r.await(d, func() bool {
		r.tend()
		return len(r.Failures) > 0
	})
}

// waitFor is like wait, but ends when a condition holds. The history fails if that takes too long.
func (r *storageRun) waitFor(what string, holds func() bool) bool {
	ended := r.await(3*time.Minute, func() bool {
		r.tend()
		return len(r.Failures) > 0 || holds()
	})
	if !ended {
		r.failf(everythingEnds, "it never happens that %s", what)
		for _, m := range filter(r.members, func(m *shopMember) bool { return m.node != nil }) {
			r.logf("    %v", m.node.Status())
		}
	}
	return len(r.Failures) == 0
}

// call runs an operator's call on a member, and restarts the members that fail meanwhile. Some calls meet a power cut.
func (r *storageRun) call(m *shopMember, d dice, what string, f func(context.Context, *node.Node) error) error {
	n, done := m.node, false
	if n == nil {
		return raft.ErrStopped
	}
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	var err error
	r.spawn(func() {
		var result error
		r.unlocked(func() { result = f(ctx, n) })
		err, done = result, true
	})
	if d.oneIn(3) {
		r.pause(d.upTo(time.Second))
		r.cutPower(d, pick(d, [][]*shopMember{r.members, {pick(d, r.members)}, {pick(d, r.members)}})...)
	}
	if !r.waitFor(what+" returns", func() bool { return done }) {
		return raft.ErrStopped
	}
	r.logf("%s on %s: %v", what, m.ID, err)
	return err
}

// full returns the members that have a state machine.
func (r *storageRun) full() []*shopMember {
	return filter(r.members, func(m *shopMember) bool { return !m.isWitness() })
}

// pickOnDisk returns a member that keeps its Maps on disk, or nil. It often prefers the leader.
func (r *storageRun) pickOnDisk(d dice) *shopMember {
	all := filter(r.members, func(m *shopMember) bool { return m.onDisk })
	leaders := filter(all, func(m *shopMember) bool { return m.node != nil && m.node.Status().Role == node.Leader })
	return pick(d, append(all, slices.Repeat(leaders, 2)...))
}

// restart stops a member in either way, calls change, and starts the member again.
func (r *storageRun) restart(m *shopMember, d dice, change func()) {
	if d.oneIn(2) {
		r.cutPower(d, m)
	}
	r.stop(m)
	change()
	r.pause(d.upTo(2 * time.Second))
	r.tend()
	r.survey(m, node.Stale, false)
}

// mayLoseState reports whether the others could refill m. It waits until they have their state, because the last
// copy must not be lost; see the limit "A snapshot is damaged".
func (r *storageRun) mayLoseState(m *shopMember) bool {
	others := filter(r.full(), func(other *shopMember) bool { return other != m })
	return len(others) > 0 && r.waitFor("all members have their state", func() bool {
		return !slices.ContainsFunc(others, func(o *shopMember) bool { return o.mayLackState && !r.survey(o, node.ReadIndex, false) })
	})
}

func (r *storageRun) cutPowerOfOne(d dice) bool {
	m := pick(d, r.members)
	for range 1 + d.IntN(3) {
		r.cutPower(d, m)
		r.restart(m, d, func() {})
		r.wait(d.upTo(time.Second))
	}
	return true
}

func (r *storageRun) cutPowerOfAll(d dice) bool {
	r.cutPower(d, r.members...)
	r.tend()
	for _, m := range r.full() {
		r.survey(m, node.Stale, false)
	}
	return true
}

func (r *storageRun) failCommand(d dice) bool {
	return r.failAt(pick(d, []site{readInCommand, readInTrial}), d)
}

func (r *storageRun) failStore(d dice) bool {
	for range 2 {
		if !r.failAt(pick(d, sites), d) {
			return false
		}
	}
	return true
}

// failAt makes a call of a store fail at the given site, and makes the member get there.
func (r *storageRun) failAt(s site, d dice) bool {
	m := r.pickOnDisk(d)
	if m == nil {
		return false
	}
	skipped := d.IntN(pick(d, []int{1, 4, 32}))
	if s.isWrite {
		skipped = d.IntN(3)
	}
	r.logf("%s will have %s, after %d calls", m.ID, s.name, skipped)
	m.faults.arm(s, skipped)
	switch s {
	case readInSnapshot:
		r.takeBackup(m, d)
	case readInDigest:
		r.compare(d)
	case readInRestore, writeInRestore, writeInCheck:
		r.restore(m, d)
	case readInStart:
		r.restart(m, d, func() {})
	}
	r.wait(2 * time.Second)
	return true
}

func (r *storageRun) loseStore(d dice) bool {
	m := r.pickOnDisk(d)
	if m == nil || !r.mayLoseState(m) {
		return false
	}
	r.restart(m, d, func() {
		m.mayLackState = true
		if d.oneIn(2) {
			m.replaceStore(d)
		} else {
			m.store.Damage()
		}
	})
	return true
}

// changeStorage moves a member to disk, or back. It may find its former store there, which is out of date.
func (r *storageRun) changeStorage(d dice) bool {
	m := pick(d, r.full())
	if m.onDisk && !r.mayLoseState(m) {
		return false
	}
	r.restart(m, d, func() {
		m.mayLackState = m.mayLackState || m.onDisk
		m.onDisk = !m.onDisk
		if m.onDisk && d.oneIn(2) {
			m.replaceStore(d)
		}
	})
	return true
}

// isolate cuts a member off, usually for so long that it needs a snapshot.
func (r *storageRun) isolate(d dice) bool {
	m := pick(d, r.members)
	for _, other := range r.members {
		r.network.SetLink(m.Addr, other.Addr, transport.Link{Cut: true})
		r.network.SetLink(other.Addr, m.Addr, transport.Link{Cut: true})
	}
	r.wait(d.upTo(8 * time.Second))
	r.connect()
	return len(r.members) > 1
}

// changeRelease gives one member, or all in turn, a release that adds or drops the indexes and typed.Isolated. If it
// gets to all, the release may also add or drop a field.
func (r *storageRun) changeRelease(d dice) bool {
	members, next := r.full(), edition{atomic: r.atomic, indexed: d.oneIn(2), wide: d.oneIn(2), isolated: r.atomic && !d.oneIn(3)}
	if m := pick(d, members); d.oneIn(2) {
		members, next.wide = []*shopMember{m}, m.edition.wide
	}
	for _, m := range members {
		r.restart(m, d, func() { r.setEdition(m, next) })
		r.wait(d.upTo(time.Second))
	}
	return true
}

func (r *storageRun) setEdition(m *shopMember, e edition) {
	m.edition = e
	r.upgrades++
}

// tryCanary gives one member a release whose state the others can't read, and then rolls it back.
func (r *storageRun) tryCanary(d dice) bool {
	m := pick(d, r.full())
	if !r.mayLoseState(m) {
		return false
	}
	former := m.edition
	r.restart(m, d, func() { r.setEdition(m, edition{atomic: r.atomic, indexed: d.oneIn(2), canary: true}) })
	r.wait(d.upTo(6 * time.Second))
	if d.oneIn(2) {
		r.restart(m, d, func() {})
		r.wait(d.upTo(2 * time.Second))
	}
	r.restart(m, d, func() {
		m.mayLackState = m.mayLackState || m.onDisk
		r.setEdition(m, former)
	})
	return true
}

func (r *storageRun) compare(d dice) bool {
	var v raft.Verification
	err := r.call(pick(d, r.full()), d, "a comparison", func(ctx context.Context, n *node.Node) (err error) {
		v, err = n.Verify(ctx)
		return err
	})
	if err == nil && len(v.Diverged)+len(v.Disputed) > 0 {
		r.failf(statesAgree, "a comparison finds %+v", v)
	}
	return err == nil
}

func (r *storageRun) takeBackup(m *shopMember, d dice) {
	var data bytes.Buffer
	var meta raft.SnapshotMeta
	err := r.call(m, d, "a backup", func(ctx context.Context, n *node.Node) (err error) {
		meta, err = n.Backup(ctx, &data)
		return err
	})
	if err != nil || !r.learnTip() {
		return
	}
	s := r.tip
	for s.index > meta.Last.Index {
		s = s.parent
	}
	r.backups = append(r.backups, shopBackup{data.Bytes(), s})
}

// learnTip reads the state on some member, so that the checkers know all steps that are committed.
func (r *storageRun) learnTip() bool {
	return r.waitFor("a member answers a query", func() bool {
		return slices.ContainsFunc(r.full(), func(m *shopMember) bool { return r.survey(m, node.ReadIndex, false) })
	})
}

func (r *storageRun) restoreBackup(d dice) bool { return r.restore(pick(d, r.full()), d) }

// restore takes a backup on any member, and then restores that or an earlier one, first through the given member.
func (r *storageRun) restore(via *shopMember, d dice) bool {
	r.takeBackup(pick(d, r.full()), d)
	r.wait(d.upTo(2 * time.Second))
	if len(r.backups) == 0 {
		return false
	}
	b, held := pick(d, r.backups), d.oneIn(3)
	r.beginRestore(b.step)
	restored := r.waitFor("a backup is restored", func() bool {
		err := r.call(via, d, "a restore", func(ctx context.Context, n *node.Node) (err error) {
			var data io.Reader = bytes.NewReader(b.data)
			if held {
				data, err = snapshot.HoldExport(data)
			}
			if err != nil {
				return err
			}
			return n.Restore(ctx, data)
		})
		r.checkIsNoAnswer("a restore", err)
		via = pick(d, r.full())
		return err == nil
	})
	r.endRestore(b.step)
	if d.oneIn(2) {
		r.wait(d.upTo(time.Second))
		r.cutPowerOfAll(d)
	}
	if held {
		r.wait(d.upTo(6 * time.Second))
		r.checkHeld(b.step)
		r.waitFor("the group is released", func() bool {
			release := func(ctx context.Context, n *node.Node) error { return typed.Release(ctx, n) }
			return r.call(pick(d, r.full()), d, "a release", release) == nil
		})
	}
	return restored
}
