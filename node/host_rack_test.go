package node

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/internal/vfs"
	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// rack is some Hosts with their disks in memory.
type rack struct {
	t     testing.TB
	net   *transport.Network
	peers []raft.Peer
	boxes []*box
	thaw  chan struct{} // closed at the end, for whatever was made to hang
}

// box is one machine of a rack.
type box struct {
	*Host
	rack    *rack
	options HostOptions
	disk    *vfs.Mem
	segment int64  // bytes
	files   vfs.FS // instead of disk, with segments of the usual size
}

const rackSegment = 64 << 10

// inRack runs a test in virtual time, with that many Hosts.
func inRack(t *testing.T, hosts int, test func(*testing.T, *rack), change ...func(*box)) {
	synctest.Test(t, func(t *testing.T) { test(t, newRack(t, hosts, change...)) })
}

func newRack(t testing.TB, hosts int, change ...func(*box)) *rack {
	r := &rack{t: t, net: transport.NewNetwork(1), thaw: make(chan struct{})}
	for i := range hosts {
		p := raft.Peer{ID: raft.PeerID(fmt.Sprint("h", i)), Addr: fmt.Sprintf("h%d:1", i)}
		b := &box{rack: r, disk: emptyDisk(), segment: rackSegment, options: HostOptions{
			ID: p.ID, Dir: "data", Transport: r.net.Transport(p.Addr),
			Logger: slog.New(slog.DiscardHandler),
		}}
		for _, f := range change {
			f(b)
		}
		b.open()
		r.peers, r.boxes = append(r.peers, p), append(r.boxes, b)
	}
	t.Cleanup(func() {
		close(r.thaw)
		for _, b := range r.boxes {
			b.halt()
			require.NoError(t, b.options.Transport.Close())
		}
	})
	return r
}

func emptyDisk() *vfs.Mem { return vfs.NewMem(rand.New(rand.NewPCG(1, 1))) }

func onRealDisk(b *box) { b.files, b.options.Dir = vfs.OS(), b.rack.t.TempDir() }

func (b *box) open() {
	files, sizes := b.files, logmanager.SegmentOptions{}
	if files == nil {
		files, sizes.FirstSegmentBytes, sizes.MaxSegmentBytes = b.disk, b.segment, b.segment
	}
	h, err := openHost(b.options, files, sizes)
	require.NoError(b.rack.t, err)
	b.Host = h
}

// halt stops the Host without handing leadership over.
func (b *box) halt() {
	b.runtime.End(nil)
	<-b.runtime.Closed()
}

func (b *box) losePower() {
	b.disk.StopAfter(0)
	b.halt()
	b.disk.Crash(vfs.KeepNone)
}

// reopen does what a program does at its start.
func (b *box) reopen() {
	b.open()
	for g := range b.Stored() {
		b.start(g, BootstrapDefault)
	}
}

func (r *rack) member(g raft.GroupID, mode BootstrapMode) Options {
	return Options{Group: g, Peers: r.peers, Bootstrap: mode, StateMachine: &abacus{thaw: r.thaw}}
}

func (b *box) start(g raft.GroupID, mode BootstrapMode) *Node {
	n, err := b.Start(b.rack.member(g, mode))
	require.NoError(b.rack.t, err)
	return n
}

func (b *box) node(g raft.GroupID) *Node {
	n, ok := b.Group(g)
	require.True(b.rack.t, ok, g)
	return n
}

// found founds groups on all Hosts, and waits for their leaders.
func (r *rack) found(groups ...raft.GroupID) []raft.GroupID {
	for _, b := range r.boxes {
		for _, g := range groups {
			b.start(g, BootstrapIfEmpty)
		}
	}
	r.boxes[0].expect(0, groups...)
	return groups
}

func numberedGroups(n int) (groups []raft.GroupID) {
	for i := range n {
		groups = append(groups, raft.GroupID(fmt.Sprintf("g%05d", i)))
	}
	return groups
}

// within returns a context that ends after d.
func (r *rack) within(d time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), d)
	r.t.Cleanup(cancel)
	return ctx
}

func (b *box) try(g raft.GroupID, cmd []byte) error {
	_, err := b.node(g).Apply(b.rack.within(time.Minute), cmd)
	return err
}

// add applies one command in each group.
func (b *box) add(groups ...raft.GroupID) {
	for _, g := range groups {
		require.NoError(b.rack.t, b.try(g, []byte("x")))
	}
}

// expect checks by a linearizable read that each group has applied that many commands.
func (b *box) expect(commands int, groups ...raft.GroupID) {
	for _, g := range groups {
		n := b.node(g)
		_, err := n.Read(b.rack.within(time.Minute))
		require.NoError(b.rack.t, err)
		require.EqualValues(b.rack.t, commands, n.opts.StateMachine.(*abacus).count.Load(), g)
	}
}

// abacus is a state machine that counts commands. Unless thaw is nil, two do what they say.
type abacus struct {
	count atomic.Int64
	thaw  chan struct{}
}

func (a *abacus) Apply(e raft.Entry) any {
	switch string(e.Data) {
	case "hang":
		<-a.thaw
	case "panic":
		if a.thaw != nil {
			panic("as asked")
		}
	}
	a.count.Add(1)
	return nil
}

func (a *abacus) Snapshot() (fsm.Saver, error) { return fsm.Bytes(fmt.Sprint(a.count.Load())), nil }

func (a *abacus) Restore(r fsm.SnapshotReader) error {
	var count int64
	_, err := fmt.Fscan(r, &count)
	a.count.Store(count)
	return err
}
