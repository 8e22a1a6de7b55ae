package matrix

import (
	"sync/atomic"

	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/test/internal/table"
)

// harm is a set of the things that a machine can't do. The oracle derives from it whether an operation is possible.
type harm uint32

const (
	// absent means that the leader can't count on the machine's vote.
	absent harm = 1 << iota
	// off means that the machine can't be started.
	off
	// full means that the machine votes, but stores no commands or snapshots.
	full
	// stalled means that the machine votes, but applies nothing.
	stalled
	// saveless means that the machine finishes no snapshot.
	saveless
	// outdated means that the machine's program is older than its groups.
	outdated

	// unsuitable has the harms that keep a machine from serving a group.
	unsuitable = absent | full | stalled | outdated
	anyHarm    = ^harm(0)
)

// currentVersion is the version of the program, unless a condition says otherwise.
const currentVersion = 2

type machine struct {
	id        raft.PeerID
	addr, dir string
	version   uint32
	isWitness bool
	disk      table.Disk
	// applies blocks Apply and Restore, restores blocks only Restore, and saves blocks Save.
	applies, restores, saves gate

	harms atomic.Uint32
	// isRetired means that the machine is switched off for good.
	isRetired atomic.Bool
	// process is nil while the machine is down.
	process atomic.Pointer[process]
}

func (m *machine) suffers(h harm) bool { return harm(m.harms.Load())&h != 0 }

func (m *machine) peer() raft.Peer {
	p := raft.Peer{ID: m.id, Addr: m.addr}
	if m.isWitness {
		p.Priority = raft.Witness
	}
	return p
}

// gate blocks its callers while it is shut. They wait for a channel, so virtual time goes on.
type gate struct{ opened atomic.Pointer[chan struct{}] }

func (g *gate) shut() { g.opened.CompareAndSwap(nil, new(make(chan struct{}))) }

func (g *gate) open() {
	if c := g.opened.Swap(nil); c != nil {
		close(*c)
	}
}

func (g *gate) pass() {
	if c := g.opened.Load(); c != nil {
		<-*c
	}
}
