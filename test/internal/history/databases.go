package history

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/jraft-go/jraft/internal/vfs"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// databaseRun is the state of one history of [PlayDatabases].
type databaseRun struct {
	recorder
	dir     string
	logger  *slog.Logger
	network *transport.Network
	policy  node.SnapshotPolicy
	members []*tableMember
	inserts []*insertion
	ended   bool
}

// insertion is a command, and its last answer.
type insertion struct {
	row    string
	result node.Result
	err    error
	// refused is true if every attempt had the outcome raft.NotAppended.
	refused bool
}

type databaseOperation struct {
	name string
	play func(*databaseRun, dice)
}

var databaseOperations = []databaseOperation{
	{"one disk is full", (*databaseRun).fillOne},
	{"most disks are full", (*databaseRun).fillMost},
	{"a new disk is too small", (*databaseRun).refillWithoutRoom},
	{"a disk fails", (*databaseRun).breakOne},
	{"a rolling restart", (*databaseRun).restartInTurn},
	{"a power cut", (*databaseRun).cutAll},
}

var (
	errNoRoom     = fmt.Errorf("%w: injected", raft.ErrDiskFull)
	errBrokenDisk = errors.New("injected I/O error")
)

const refusedRestores = "restores without room"

// DatabaseEvents returns the names in Result.Counts that enough histories of [PlayDatabases] must all reach.
func DatabaseEvents() []string {
	names := []string{refusedRestores}
	for _, o := range databaseOperations {
		names = append(names, o.name)
	}
	return names
}

// PlayDatabases plays a history of one group of plain state machines, whose disks fill up and fail. Depending on the seed,
// all of them implement fsm.Durable, or none, or some. Call PlayDatabases like [PlayStorage].
func PlayDatabases(seed uint64, dir string, logger *slog.Logger, only ...string) Result {
	r := &databaseRun{recorder: recorder{began: time.Now()}, dir: dir, logger: logger, network: transport.NewNetwork(seed)}
	r.Counts = map[string]int{}
	r.mu.Lock()
	defer r.mu.Unlock()

	d := newDice(seed, 0)
	r.setUp(seed, d)
	for i := range uint64(4) {
		r.spawn(func() { r.keepInserting(newDice(seed, 100+i), i%2 == 0) })
	}
	choices := filter(databaseOperations, func(o databaseOperation) bool { return len(only) == 0 || slices.Contains(only, o.name) })
	for i := uint64(0); i < 5 && len(choices) > 0 && len(r.Failures) == 0; i++ {
		r.pause(time.Second + d.upTo(5*time.Second))
		o := pick(d, choices)
		r.logf("-- %s", o.name)
		o.play(r, newDice(seed, 1+i))
		r.Counts[o.name]++
		r.repair()
	}
	r.ended = true
	r.unlocked(r.background.Wait)
	if len(r.Failures) == 0 {
		r.checkRows()
	}
	for _, m := range r.members {
		r.stop(m, true)
		r.Counts[refusedRestores] += m.table.refusedRestores
	}
	return r.Result
}

func (r *databaseRun) setUp(seed uint64, d dice) {
	r.policy = node.SnapshotPolicy{Entries: pick(d, []int{10, 40, 1000}), TrailingEntries: 2}
	for i := range pick(d, []uint64{3, 3, 3, 5}) {
		id := fmt.Sprint("n", i+1)
		r.members = append(r.members, &tableMember{table: new(rowTable), Peer: raft.Peer{ID: raft.PeerID(id), Addr: id + ":1"},
			durable: []bool{d.oneIn(2), true, false}[seed%3], files: vfs.NewMem(newDice(seed, 200+i).Rand)})
	}
	for _, from := range r.members {
		for _, to := range r.members {
			r.network.SetLink(from.Addr, to.Addr, transport.Link{DelayMin: time.Millisecond, DelayMax: 5 * time.Millisecond})
		}
	}
	r.repair()
}

func (r *databaseRun) repair() {
	for _, m := range r.members {
		m.table.setFault(nil)
		if m.node == nil {
			r.start(m)
		}
	}
	for _, m := range r.members {
		r.checkServes(m)
	}
}

// leader returns the leader, or else the first member.
func (r *databaseRun) leader() *tableMember {
	return r.members[max(0, slices.IndexFunc(r.members, (*tableMember).leads))]
}

func (m *tableMember) leads() bool { return m.node != nil && m.node.Status().Role == node.Leader }

func (r *databaseRun) newInsertion() *insertion {
	c := &insertion{row: fmt.Sprint("row ", len(r.inserts)), err: raft.ErrStopped, refused: true}
	r.inserts = append(r.inserts, c)
	return c
}

func (r *databaseRun) send(m *tableMember, c *insertion, opts ...node.ApplyOption) error {
	n := m.node
	if n == nil {
		return raft.ErrStopped
	}
	c.err = r.within(3*time.Second, func(ctx context.Context) (err error) {
		c.result, err = n.Apply(ctx, []byte(c.row), opts...)
		return err
	})
	c.refused = c.refused && c.err != nil && raft.OutcomeOf(c.err) == raft.NotAppended
	return c.err
}

func (r *databaseRun) newSession() (id raft.SessionID) {
	n := r.leader().node
	if n == nil {
		return ""
	}
	err := r.within(time.Minute, func(ctx context.Context) error {
		session, err := n.NewSession(ctx)
		if err == nil {
			id = session.ID()
		}
		return err
	})
	if err != nil {
		r.failf(roomIsAwaited, "a sound group begins no session: %v", err)
	}
	return id
}

// keepInserting is a client. In a session, it repeats each command until it has an answer.
func (r *databaseRun) keepInserting(d dice, inSession bool) {
	session := r.newSession()
	for number := uint64(1); !r.ended; number++ {
		r.pause(d.upTo(time.Second))
		c := r.newInsertion()
		if !inSession {
			_ = r.send(pick(d, r.members), c) // checkRows judges the error
			continue
		}
		for r.send(pick(d, r.members), c, node.Once(session, number)) != nil && !r.ended {
			r.pause(d.upTo(time.Second))
		}
	}
}

func (r *databaseRun) fillOne(d dice) {
	m := pick(d, []*tableMember{r.leader(), pick(d, r.members)})
	r.logf("the disk of %s is full", m.ID)
	m.table.setFault(errNoRoom)
	r.checkWaits(m)
	if !r.await(30*time.Second, func() bool { return !m.leads() }) {
		r.failf(roomIsAwaited, "%s still leads", m.ID)
	}
	r.checkServes(pick(d, filter(r.members, func(other *tableMember) bool { return other != m })))
	if d.oneIn(2) {
		r.stop(m, d.oneIn(2))
		r.start(m)
	}
	r.pause(d.upTo(20 * time.Second))
}

func (r *databaseRun) fillMost(d dice) {
	full := r.members[d.IntN(2):]
	for _, m := range full {
		m.table.setFault(errNoRoom)
	}
	r.pause(20 * time.Second)
	// A member that was one command ahead of the others may get no further one.
	for _, m := range filter(full, (*tableMember).hasMetFault) {
		r.checkWaits(m)
	}
	r.checkGroupIsFull()
	r.stop(r.leader(), d.oneIn(2))
	if !r.await(30*time.Second, func() bool { return r.leader().leads() }) {
		r.failf(roomIsAwaited, "members without room elect no leader")
	}
}

// refillWithoutRoom starts a member without its database, and perhaps without its log.
func (r *databaseRun) refillWithoutRoom(d dice) {
	m := pick(d, r.members)
	r.stop(m, true)
	m.table.rowContent, m.table.synced = rowContent{}, rowContent{}
	if d.oneIn(2) {
		m.files = vfs.NewMem(newDice(d.Uint64(), 0).Rand)
	}
	m.table.setFault(errNoRoom)
	r.start(m)
	if m.node != nil {
		r.checkWaits(m)
	}
	r.pause(d.upTo(20 * time.Second))
}

func (r *databaseRun) breakOne(d dice) {
	m := pick(d, r.members)
	m.table.setFault(errBrokenDisk)
	if !r.await(30*time.Second, func() bool { return errors.Is(m.node.Err(), errBrokenDisk) }) {
		r.failf(onlyFaultsStop, "%s goes on after an error of its disk", m.ID)
	}
	r.stop(m, true)
}

func (r *databaseRun) restartInTurn(dice) {
	c, once := r.newInsertion(), node.Once(r.newSession(), 1)
	answers := func(m *tableMember) bool {
		return r.await(30*time.Second, func() bool { return r.send(m, c, once) == nil })
	}
	answers(r.leader())
	first := c.result
	for _, m := range r.members {
		r.stop(m, false)
		r.start(m)
		if !answers(m) || c.result != first {
			r.failf(restartsAreEqual, "%s answers a repeated command with %v, %v instead of %v", m.ID, c.result, c.err, first)
		}
	}
}

func (r *databaseRun) cutAll(dice) {
	for _, m := range r.members {
		r.stop(m, true)
	}
}
