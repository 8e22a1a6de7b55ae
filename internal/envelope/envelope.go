// Package envelope defines the header that every message carries, and the numbers by which members recognize each
// other's releases.
package envelope

import "fmt"

// Release is the number of the newest release in CHANGELOG.md. The handshake of a connection carries it.
const Release = 17

// OldestRelease is the oldest release that may run in a group with this one.
const OldestRelease = Release - 1

// TooOld explains why a peer that runs a release before [OldestRelease] is refused. The logs of both sides may show it.
var TooOld = fmt.Sprintf("a member of a release before %d can't run beside one of release %d: upgrade that member "+
	"through release %[1]d", OldestRelease, Release)

// Revision is the minor version of wire protocol 1. Any new message, field or kind of entry needs a new revision,
// because released revisions never change. Each revision includes all earlier ones; see docs/internals/FORMAT.md.
type Revision uint8

// These are the revisions of the wire protocol that a member still meets.
const (
	// Revision0 has no envelope. It serves another library's protocol, and entries that fill a message.
	Revision0 Revision = 0
	// Revision1 is the first with an envelope. A binary body without one only says that its sender understands at least that.
	Revision1 Revision = 1
	// Oldest is the revision of [OldestRelease].
	Oldest Revision = 7
	// Pipelines adds the commands of a session that are applied in order, and the request that asks whether all members know them.
	Pipelines Revision = 8
	Newest             = Pipelines
)

// MaxBytes is an upper bound on the encoded size of the Envelope in a message that carries log entries.
const MaxBytes = 64

// Envelope is the header common to all messages. It is zero if the group speaks another library's protocol.
type Envelope struct {
	// Understands is the newest protocol revision that the sender can read.
	Understands Revision
	// Revision is the protocol revision of this message. With Revision0, a binary body is sent without the envelope.
	Revision Revision

	// Life is a random ID of the sender's group, which distinguishes groups that were bootstrapped under the same name.
	// It is 0 if the sender has none yet.
	Life uint64
	// Incarnation is the random ID of the sender's data directory. A changed ID warns peers that the sender may have
	// lost votes and entries. It is 0 if the receiver does not need it.
	Incarnation uint64
	// Member is true if the receiver is in the sender's configuration.
	Member bool
	// Tentative is true if the group's random ID, Envelope.Life, is not yet known to be committed.
	Tentative bool
	// Recovered is the term in which the group was last forced to recover from a lost quorum, or 0 if none is known.
	Recovered uint64

	// Via, if not empty, is the address to send the message to, instead of the receiver's usual address. It is not
	// encoded.
	Via string
}

// IsTooOld reports whether the message proves that its sender understands only a revision before [Oldest]. A message that
// has arrived without its envelope proves nothing.
func (e *Envelope) IsTooOld() bool {
	return e.Understands < Oldest && (e.Understands > Revision1 || e.Revision > Revision0)
}
