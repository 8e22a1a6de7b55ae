// Package envelope holds what every message says about its sender, whatever its body: above all,
// how much of the protocol the sender understands. That is how the protocol grows without stopping
// a group: something new is sent or written only when its readers understand it.
package envelope

// Revision numbers the additions to wire version 1. A member that understands a revision
// understands all earlier ones. A release that adds a message, a field or a kind of entry adds a
// revision; one that is released never changes. docs/internals/FORMAT.md lists what each has added.
type Revision uint8

// The revisions.
const (
	Revision0 Revision = iota // of members that don't say what they understand
	Revision1
	Revision2
	Revision3

	Newest = Revision3
)

// MaxBytes bounds what an Envelope adds to a message with entries.
const MaxBytes = 64

// Envelope is the part of a message that does not depend on its kind. A member of Revision0 sends
// the zero Envelope.
type Envelope struct {
	// Understands is the newest revision that the sender reads.
	Understands Revision
	// Revision is the one in which the message is written: the newest that both sides are known to
	// read. A transport that knows better may lower it. In Revision0, messages with binary bodies lose
	// the fields below on the wire.
	Revision Revision

	Life        uint64 // of the sender's group; 0: it has none
	Incarnation uint64 // of the sender's data directory; 0: the receiver has no use for it
	Member      bool   // the receiver is in the sender's configuration
	Tentative   bool   // Life is not known to be committed
	Recovered   uint64 // the term of the last recovery of the sender's group; 0: it knows of none

	// Via is the address to send the message to; empty: that of its receiver. It is not encoded.
	Via string
}
