package discovery

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/jraft-go/jraft/internal/address"
	"github.com/jraft-go/jraft/raft"
)

// Founder is an initial voter. Dir identifies the data directory that it had when it was proposed.
type Founder struct {
	ID   raft.PeerID `json:"id"`
	Addr string      `json:"addr"`
	Dir  uint64      `json:"dir"`

	Witness bool `json:"witness,omitempty"`
}

func (f Founder) isWitness() bool { return f.Witness }

func (f Founder) peer() raft.Peer {
	if f.Witness {
		return raft.Peer{ID: f.ID, Addr: f.Addr, Priority: raft.Witness}
	}
	return raft.Peer{ID: f.ID, Addr: f.Addr}
}

// Ballot is the Paxos ballot of an attempt to choose the initial voters. The proposer's data directory ID makes it
// unique.
type Ballot struct {
	N   uint64 `json:"n"`
	Dir uint64 `json:"dir"`
}

func (b Ballot) compare(c Ballot) int {
	return cmp.Or(cmp.Compare(b.N, c.N), cmp.Compare(b.Dir, c.Dir))
}

// Record is the discovery state that a machine stores on disk.
type Record struct {
	ID raft.PeerID `json:"id"`
	// Dir is a random ID of the machine's data directory, chosen when the directory is first used.
	Dir uint64 `json:"dir"`

	Promised Ballot `json:"promised,omitzero"`
	Accepted Ballot `json:"accepted,omitzero"`
	// Value is the last Paxos proposal for the initial voters that this machine has accepted. The field Accepted holds
	// its ballot.
	Value []Founder `json:"value,omitempty"`

	Chosen []Founder `json:"chosen,omitempty"` // the initial voters; cleared once Exists is set
	Exists bool      `json:"exists,omitempty"` // the group has committed an entry

	// Origin is a checksum of the group's initial peers, or 0 if unknown. Together with Life, it distinguishes the
	// group from others of the same name. See [raft.Configuration].
	Origin uint32 `json:"origin,omitempty"`
	// Life is the random ID that the group's first leader chose. It is 0 until the member knows that the ID is
	// committed.
	Life uint64 `json:"life,omitempty"`

	Copy bool `json:"copy,omitempty"` // this data directory is a copy of another member's; see moves.go

	// Seedless is true if the member's log predates the autopilot, as after an import, and no seed is known to have been a
	// member of its group. See seedless.go.
	Seedless bool `json:"seedless,omitempty"`
	// SeedTerms is the Options.Terms for which Seedless was decided, or 0 if that is unknown.
	SeedTerms uint32 `json:"seed_terms,omitempty"`

	// Joined shows that this machine was once a member, which lets a leader tell a removed machine from a new one. See
	// removal.go.
	Joined raft.Index `json:"joined,omitempty"` // the index of a committed configuration that lists this machine
	// Dead lists the members that were removed automatically, newest first. Unlike members that an operator has
	// removed, they may rejoin.
	Dead []Departure `json:"dead,omitempty"`
	// Added maps the data directory IDs of the newest members to the index of a committed configuration that lists them.
	// A machine that stops just after its addition has not saved Joined, so the other members remember that index for it.
	Added map[uint64]raft.Index `json:"added,omitempty"`
}

func (r *Record) settled() bool { return r.Exists || len(r.Chosen) > 0 }

// founds reports whether this machine was chosen as an initial voter, and still has the data directory that it had
// then.
func (r *Record) founds() bool {
	own := func(f Founder) bool { return f.ID == r.ID && f.Dir == r.Dir }
	return slices.ContainsFunc(r.Chosen, own)
}

// otherGroup reports whether two machines are known to belong to different groups.
func (r *Record) otherGroup(than *Record) bool {
	return (r.Origin != 0 && than.Origin != 0 && r.Origin != than.Origin) ||
		(r.Life != 0 && than.Life != 0 && r.Life != than.Life)
}

// Card is what a machine says about itself, in a request or a reply.
type Card struct {
	Record
	Addr    string `json:"addr"`
	Witness bool   `json:"witness,omitempty"`
	Expect  int    `json:"expect,omitempty"`
	// Awaits is the expected number of initial voters. It is set instead of Expect while the machine waits for an
	// operator's command to bootstrap.
	Awaits  int  `json:"awaits,omitempty"`
	Ordered bool `json:"ordered,omitempty"`

	Terms uint32 `json:"terms,omitempty"`
	To    string `json:"to,omitempty"` // in a request, the address that was dialed

	// Running means that the sender's Raft node has started, and may be added to the group.
	Running bool   `json:"running,omitempty"`
	Leaving bool   `json:"leaving,omitempty"` // the member asks to be removed
	HasLog  bool   `json:"has_log,omitempty"`
	Leader  string `json:"leader,omitempty"` // the leader's address
	Misses  string `json:"misses,omitempty"` // the address of a leader that the sender can't reach

	// Call, in a reply, lists more addresses for the requester to contact.
	Call []string `json:"call,omitempty"`

	// A leader sets these fields in its reply. Lists is the index of a committed configuration that contains the
	// requester. StaysOut means that the requester was removed, and won't be added again.
	Lists    raft.Index `json:"lists,omitempty"`
	StaysOut bool       `json:"stays_out,omitempty"`
	// Omits, in a leader's reply to a machine that is leaving, is a committed log index at which that machine is not a
	// member.
	Omits raft.Index `json:"omits,omitempty"`

	// Ballot, if set without Proposal, makes this message a Paxos prepare request for choosing the initial voters.
	Ballot Ballot `json:"ballot,omitzero"`
	// Proposal, if set, makes this message a Paxos accept request. It lists the proposed initial voters.
	Proposal []Founder `json:"proposal,omitempty"`
}

// Peer returns the sender.
func (c *Card) Peer() raft.Peer { return c.founder().peer() }

func (c *Card) founder() Founder { return Founder{c.ID, c.Addr, c.Dir, c.Witness} }

func (r Record) hasWitness() bool {
	return slices.ContainsFunc(slices.Concat(r.Value, r.Chosen), Founder.isWitness)
}

func (c Card) hasWitness() bool {
	return c.Witness || c.Record.hasWitness() || slices.ContainsFunc(c.Proposal, Founder.isWitness)
}

const headBytes = 14

// head returns the header for body: a magic string, a format version and a checksum. A body that mentions a witness
// gets version 2, and any other gets version 1, as in the stored records.
func head(body []byte, hasWitness bool) []byte {
	version := 1
	if hasWitness {
		version = 2
	}
	return fmt.Appendf(nil, "JRJ%d %08x ", version, raft.Checksum(body))
}

type encodable interface {
	Card | Record
	hasWitness() bool
	check() error
}

// Encode serializes a [Card] or a [Record] as JSON, preceded by a magic string, a format version and a checksum.
func Encode[T encodable](v T) []byte {
	body, _ := json.Marshal(v) // never fails
	return append(head(body, v.hasWitness()), body...)
}

// Decode reads what [Encode] returned. An error wraps [raft.ErrCorrupt] or [raft.ErrFormat].
func Decode[T encodable](b []byte) (v T, err error) {
	if len(b) > 3 && string(b[:3]) == "JRJ" && b[3] > '2' && b[3] <= '9' {
		return v, fmt.Errorf("%w: version %c, and this release reads 2", raft.ErrFormat, b[3])
	}
	body := b[min(headBytes, len(b)):]
	err = json.Unmarshal(body, &v)
	if !bytes.HasPrefix(b, head(body, v.hasWitness())) {
		err = errors.New("wrong magic or checksum")
	} else if err == nil {
		err = v.check()
	}
	if err != nil {
		return *new(T), fmt.Errorf("%w: %w", raft.ErrCorrupt, err)
	}
	return v, nil
}

func (r Record) check() error {
	return errors.Join(r.ID.Validate(), r.Promised.check(), checkFounders(r.Value),
		checkFounders(r.Chosen), checkDepartures(r.Dead), checkAdditions(r.Added))
}

func (c Card) check() error {
	return errors.Join(c.Record.check(), c.Ballot.check(), checkFounders(c.Proposal),
		checkFounders([]Founder{{ID: c.ID, Addr: c.Addr}}))
}

func (b Ballot) check() error {
	if b.N > math.MaxInt64 {
		return fmt.Errorf("ballot %d is too high", b.N)
	}
	return nil
}

func peersOf(founders []Founder) (peers []raft.Peer) {
	for _, f := range founders {
		peers = append(peers, f.peer())
	}
	return peers
}

func checkFounders(list []Founder) error {
	if len(list) == 0 {
		return nil
	}
	for _, f := range list {
		if err := address.CheckStored(f.Addr); err != nil {
			return err
		}
	}
	conf := raft.Configuration{Voters: peersOf(list)}
	return conf.Validate()
}
