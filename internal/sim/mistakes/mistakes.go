package mistakes

import (
	"slices"
	"time"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// mistake is an operator error to inject into a healthy group. Its function injects the error, and records any
// membership change in the given configuration.
type mistake struct {
	name   string
	commit func(*world, *raft.Configuration)
}

var mistakes = []mistake{
	{"imports some members", (*world).importSome},
	{"empties some members", (*world).wipeSome},
	{"founds again", (*world).bootstrapAgain},
	{"takes removed machines away", (*world).replaceAll},
	{"moves to wrong addresses", (*world).moveWrongly},
	{"changes all addresses", (*world).renumber},
	{"resets a stale member", (*world).resetNeedlessly},
}

// importSome cuts the power, imports a backup on some of the members, and starts all members in random order.
func (w *world) importSome(conf *raft.Configuration) {
	// Usually take a fresh backup. Otherwise reuse the previous one, which also tests importing the same backup twice.
	if w.draw.Chance(0.7) {
		w.backup = w.awaitLeader(0).cut()
	}
	w.pass(election)
	all, b := w.shuffled(conf.Voters), w.backup
	b.Configuration = message.Imported(raft.Configuration{Voters: conf.Voters}, b.SnapshotMeta)
	first, _ := raft.MakeEntry(nil, b.Last.Term+1, b.Last.Index+1, raft.EntryConfiguration,
		raft.EncodeConfiguration(b.Configuration))
	imported := w.draw.Number(1, len(all))
	for i, m := range all {
		m.stop()
		if i < imported {
			m.wipe(false)
			m.disk = disk{base: b.Last, entries: []raft.Entry{first}, snapshot: b}
			m.disk.hard = raft.HardState{Term: first.Term, Vote: m.ID}
		}
	}
	for _, m := range w.shuffled(conf.Voters) {
		m.start()
		w.storm(12)
	}
}

// wipeSome wipes the disks of one or more voters while the other members keep running.
func (w *world) wipeSome(conf *raft.Configuration) {
	never := w.draw.Chance(0.3)
	for _, m := range w.shuffled(conf.Voters)[:w.draw.Number(1, len(conf.Voters))] {
		m.wipe(never)
	}
	w.calm()
	w.storm(6)
}

// bootstrapAgain wipes a majority of the initial peers, and starts them while all other machines are down.
func (w *world) bootstrapAgain(conf *raft.Configuration) {
	if len(conf.Voters) == 1 {
		w.replace(conf, nil, 1+w.draw.Pick(2))
	}
	for _, m := range w.machines {
		m.stop()
	}
	for _, m := range w.shuffled(w.peers)[:len(w.peers)/2+1] {
		m.wipe(false)
		m.start()
	}
	w.pass(8 * election)
	w.storm(20)
}

// replaceAll tests a voter whose log lists only peers that no longer exist. It moves the group to new machines, wipes
// one voter, and lets that voter receive only the start of the log.
func (w *world) replaceAll(conf *raft.Configuration) {
	w.pass(4 * election)
	w.replace(conf, conf.Voters, 3)
	m := w.shuffled(conf.Voters)[0]
	m.wipe(w.draw.Chance(0.5))
	m.start()
	for end := w.Now() + 5*election; m.life() == 0 && w.Now() < end; {
		w.RunUntil(w.Now() + 5*time.Millisecond)
	}
	m.cutOff(3 * election)
	if w.draw.Chance(0.5) {
		m.restart()
	}
	w.storm(6)
}

// replace adds n new machines as voters, and removes the old peers and stops them permanently.
func (w *world) replace(conf *raft.Configuration, old []raft.Peer, n int) {
	add := message.Edit{Kind: message.EditAdd}
	for range n {
		m := w.newMachine()
		m.start()
		add.Peers = append(add.Peers, m.Peer)
	}
	w.mustChange(add, message.Edit{Kind: message.EditRemove, Peers: old})
	for _, m := range w.shuffled(old) {
		m.gone = true
		m.stop()
	}
	*conf = w.awaitWhole(0)
}

// moveWrongly gives some voters wrong addresses in the configuration, possibly while a voter is down. It then checks
// that the operator can restore the right addresses.
func (w *world) moveWrongly(conf *raft.Configuration) {
	if len(conf.Voters) > 2 && w.draw.Chance(0.5) {
		w.shuffled(conf.Voters)[0].stop()
	}
	some := w.shuffled(conf.Voters)[:1+w.draw.Pick(len(conf.Voters))]
	wrong, swap := message.Edit{Kind: message.EditAddr}, w.draw.Chance(0.5)
	for i, m := range some {
		p := raft.Peer{ID: m.ID, Addr: w.newAddr()}
		if swap {
			p.Addr = some[(i+1)%len(some)].Addr
		}
		wrong.Peers = append(wrong.Peers, p)
	}
	if !w.change(wrong) {
		w.count("a move fails")
	}
	w.pass(3 * election)
	w.mustChange(message.Edit{Kind: message.EditAddr, Peers: conf.Voters})
}

// renumber restarts all members at new addresses, or at each other's, with a new list of peers.
func (w *world) renumber(conf *raft.Configuration) {
	w.peers = slices.Clone(conf.Voters)
	swap := w.draw.Chance(0.5)
	for i := range w.peers {
		p := &w.peers[i]
		p.Addr = w.newAddr()
		if swap {
			p.Addr = conf.Voters[(i+1)%len(w.peers)].Addr
		}
		w.machine(p.ID).stop()
		w.machine(p.ID).Addr = p.Addr
	}
	for _, m := range w.shuffled(w.peers) {
		m.start()
		w.storm(3)
	}
	w.calm()
	w.awaitWhole(0)
	w.mustChange(message.Edit{Kind: message.EditAddr, Peers: w.peers})
}

// change asks the leader for a membership change, and reports whether the leader confirmed it.
func (w *world) change(edits ...message.Edit) bool {
	l := w.awaitLeader(0)
	l.changed = nil
	l.input(func(now time.Duration) { l.member.Change(now, 0, edits...) })
	w.await(makesProgress, "a change is answered", func() bool { return l.changed != nil })
	return l.changed.Err == nil
}

func (w *world) mustChange(edits ...message.Edit) {
	w.await(makesProgress, "a sound change is made", func() bool { return w.change(edits...) })
}
