// Package envelope defines the header that every message carries. Its main purpose is to announce the sender's protocol
// revision, so that during a rolling upgrade a new feature is used only once its readers understand it.
package envelope

// Revision is the minor version of wire protocol 1. Any new message, field or kind of entry needs a new revision,
// because released revisions never change. Each revision includes all earlier ones; see docs/internals/FORMAT.md.
type Revision uint8

// These are the revisions of the wire protocol.
const (
	Revision0 Revision = iota // the revision of members that don't announce one
	Revision1
	Revision2
	Revision3
	Revision4
	Revision5
	Revision6
	Revision7

	// Oldest is the revision of the previous release. A peer that states an earlier one is refused.
	Oldest = Revision7
	Newest = Revision7
)

// MaxBytes is an upper bound on the encoded size of the Envelope in a message that carries log entries.
const MaxBytes = 64

// Envelope is the header common to all messages. It is zero if the sender supports only protocol revision 0.
type Envelope struct {
	// Understands is the newest protocol revision that the sender can read.
	Understands Revision
	// Revision is the protocol revision of this message: the newest that both sides are known to support. A transport
	// may lower it for an older receiver. Revision0 does not encode the fields below.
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
