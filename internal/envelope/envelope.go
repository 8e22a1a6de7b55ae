// Package envelope defines the sender information that every message carries, whatever its body. Above all, that is
// how much of the protocol the sender understands. This lets the protocol grow during rolling upgrades: a new feature
// is sent or written only when its readers understand it.
package envelope

// Revision numbers the additions to wire version 1. A member that understands a revision understands all earlier
// ones. A release that adds a message, a field or a kind of entry adds a revision, and a released revision never
// changes. docs/internals/FORMAT.md lists what each revision has added.
type Revision uint8

// These are the known revisions.
const (
	Revision0 Revision = iota // the revision of members that don't announce one
	Revision1
	Revision2
	Revision3
	Revision4

	Newest = Revision4
)

// MaxBytes is an upper bound on the encoded size of the Envelope in a message that carries log entries.
const MaxBytes = 64

// Envelope is the part of a message that does not depend on its kind. A member of Revision0 sends
// the zero Envelope.
type Envelope struct {
	// Understands is the newest protocol revision that the sender can read.
	Understands Revision
	// Revision is the protocol revision in which the message is encoded: the newest that both sides are known to
	// support. A transport may lower it if it knows that the receiver is older. The binary encoding of Revision0 omits
	// all following fields of the Envelope.
	Revision Revision

	// Life is a random ID of the sender's group, which distinguishes groups that were bootstrapped under the same name.
	// It is 0 if the sender has none yet.
	Life uint64
	// Incarnation is the random ID of the sender's data directory. It lets peers detect that the sender may have
	// forgotten its votes and entries. It is 0 if the receiver does not need it.
	Incarnation uint64
	// Member is true if the receiver is in the sender's configuration.
	Member bool
	// Tentative is true if the sender does not know yet whether the value in Envelope.Life is committed. That value is
	// a random ID that the group's first leader chooses.
	Tentative bool
	// Recovered is the term of the group's last forced recovery, or 0 if the sender knows of none.
	Recovered uint64

	// Via, if not empty, is the address to send the message to, instead of the receiver's usual address. It is not
	// encoded.
	Via string
}
