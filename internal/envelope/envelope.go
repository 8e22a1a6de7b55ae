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

// MaxBytes bounds what an Envelope adds to a message with entries.
const MaxBytes = 64

// Envelope is the part of a message that does not depend on its kind. A member of Revision0 sends
// the zero Envelope.
type Envelope struct {
	// Understands is the newest protocol revision that the sender can read.
	Understands Revision
	// Revision is the revision in which the message is written: the newest that both sides are known to read. A
	// transport may lower it if it knows that the receiver is older. In Revision0, messages with binary bodies lose
	// the fields below on the wire.
	Revision Revision

	// Life is the life ID of the sender's group, which distinguishes groups that were bootstrapped under the same
	// name. It is 0 if the sender has none yet.
	Life uint64
	// Incarnation identifies the sender's data directory. It is 0 if the receiver does not need it.
	Incarnation uint64
	// Member is true if the receiver is in the sender's configuration.
	Member bool
	// Tentative is true if the sender does not know yet whether the group's random ID, in the field Life, is committed.
	Tentative bool
	// Recovered is the term of the group's last forced recovery, or 0 if the sender knows of none.
	Recovered uint64

	// Via, if not empty, is the address to send the message to, instead of the receiver's usual address. It is not
	// encoded.
	Via string
}
