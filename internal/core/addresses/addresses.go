// Package addresses tracks peer addresses that are missing from the configuration, or differ from it.
//
// Addresses are stored in the log, and correcting them there needs a quorum. So a wrong address must never break the
// quorum, and an address is trusted only once the member has answered there:
//
//   - A leader changes the addresses of voters only if a majority answers at the new ones.
//   - A member that can't reach a peer also tries the address from its startup options, and the one from
//     [Book.SetHints]. These may be older or newer than the log, so it uses the one at which the peer answers.
//
// Authenticating the peer remains the transport's job.
package addresses

import (
	"slices"

	"github.com/jraft-go/jraft/internal/prefetch"
	"github.com/jraft-go/jraft/raft"
)

// Book stores the addresses that peers gave for themselves, and the addresses at which they answered.
type Book struct {
	learned     []learned
	relocations []relocation
	hints       []raft.Peer
}

// learned is an address that a peer gave for itself.
type learned struct {
	peer raft.PeerID
	addr string
	// incarnation is the ID of the data directory from which the peer gave addr, or 0 if the peer did not send it.
	incarnation uint64
	// current is the log index of the last configuration that addr overrides. If it is 0, addr overrides none.
	current raft.Index
}

// relocation says that a member answers at one address instead of another.
type relocation struct {
	id          raft.PeerID
	at, instead string
}

// MaxLearned limits how many self-reported peer addresses are stored. The oldest is evicted first.
const MaxLearned = 16

// Learn stores a peer's self-reported address. The address overrides configurations up to the log index in the last
// argument. Pass the index of this member's configuration, or 0 if the peer's log is older than this member's.
func (b *Book) Learn(peer raft.PeerID, addr string, incarnation uint64, current raft.Index) {
	if addr == "" {
		return
	}
	b.learned = slices.DeleteFunc(b.learned, func(old learned) bool { return old.peer == peer })
	if len(b.learned) == MaxLearned {
		b.learned = slices.Delete(b.learned, 0, 1)
	}
	b.learned = append(b.learned, learned{peer, addr, incarnation, current})
}

// Learned returns the address that a peer gave for itself, or "". It also reports whether that address is newer than
// the configuration with the given index.
func (b *Book) Learned(peer raft.PeerID, than raft.Index) (addr string, newer bool) {
	l, newer := b.find(peer, than)
	return l.addr, newer
}

// NewerIncarnation returns the ID of the data directory from which a peer gave its address. It returns 0 unless that
// address is newer than the configuration with the given index.
func (b *Book) NewerIncarnation(peer raft.PeerID, than raft.Index) uint64 {
	if l, newer := b.find(peer, than); newer {
		return l.incarnation
	}
	return 0
}

func (b *Book) find(peer raft.PeerID, than raft.Index) (_ learned, newer bool) {
	for _, l := range b.learned {
		if l.peer == peer {
			return l, l.current != 0 && l.current >= than
		}
	}
	return learned{}, false
}

// Len returns how many addresses were learned.
func (b *Book) Len() int { return len(b.learned) }

// SetHints replaces the address hints. A hint is an address that a member, possibly this one, has reported for itself.
func (b *Book) SetHints(hints []raft.Peer) { b.hints = hints }

// Hint returns a member's address from [Book.SetHints], or "".
func (b *Book) Hint(id raft.PeerID) string {
	if i := slices.IndexFunc(b.hints, func(p raft.Peer) bool { return p.ID == id }); i >= 0 {
		return b.hints[i].Addr
	}
	return ""
}

// Relocate records that a member has answered at a new address (at). It replaces both the address used so far (known)
// and the configured address (listed).
func (b *Book) Relocate(id raft.PeerID, at, known, listed string) {
	b.relocations = slices.DeleteFunc(b.relocations, func(r relocation) bool { return r.id == id })
	if known != at {
		b.relocations = append(b.relocations, relocation{id, at, known}, relocation{id, at, listed})
	}
}

// DropRelocations deletes the relocations for which obsolete returns true. Its argument is a member, with the address
// at which that member has answered.
func (b *Book) DropRelocations(obsolete func(raft.Peer) bool) {
	b.relocations = slices.DeleteFunc(b.relocations, func(r relocation) bool {
		return obsolete(raft.Peer{ID: r.id, Addr: r.at})
	})
}

// Relocated returns the address that replaces addr for a member, or addr itself if there is none.
func (b *Book) Relocated(id raft.PeerID, addr string) (at string, elsewhere bool) {
	for _, r := range b.relocations {
		if r.id == id && r.instead == addr {
			return r.at, true
		}
	}
	return addr, false
}

// RelocatedIn returns the members that answer at another address than the configuration has.
func (b *Book) RelocatedIn(conf *raft.Configuration) (list []raft.Peer) {
	if len(b.relocations) == 0 {
		return nil
	}
	for _, p := range conf.Members() {
		if at, _ := b.Relocated(p.ID, p.Addr); at != p.Addr {
			p.Addr = at
			list = append(list, p)
		}
	}
	return list
}

// Choices returns the addresses to try for a member: its address from [Book.SetHints], if any, and then the given
// addresses. An address that occurs twice keeps only its last position.
func (b *Book) Choices(id raft.PeerID, others ...string) (list []string) {
	add := func(addr string) {
		if addr != "" {
			list = append(slices.DeleteFunc(list, func(a string) bool { return a == addr }), addr)
		}
	}
	add(b.Hint(id))
	for _, addr := range others {
		add(addr)
	}
	return list
}

// Route is a peer's address, and the return address for its reply.
type Route struct{ There, Back string }

// ID returns a nonzero hash of the route's two addresses and salt. A probe message carries the ID and the reply echoes
// it, so the sender learns which addresses worked.
func (r Route) ID(salt uint64) uint64 {
	return salt<<33 | 1<<32 | uint64(raft.Checksum([]byte(r.There+" "+r.Back)))
}

// Routes pairs each peer address with each return address.
func Routes(there, back []string) (list []Route) {
	for _, t := range there {
		for _, b := range back {
			list = append(list, Route{t, b})
		}
	}
	return list
}

// Footprint adds the stored peer addresses to l, a list of memory to prefetch into the CPU cache.
func (b *Book) Footprint(l *prefetch.List) { prefetch.AddSlice(l, b.learned) }
