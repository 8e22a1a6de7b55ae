package message

import "github.com/jraft-go/jraft/raft"

// Relay carries committed entries from a witness (a voter without a state machine) to an ordinary voter that is not
// getting them from the leader. Prev is the committed entry just before Entries. A Relay without entries only requests
// a [RelayReply].
type Relay struct {
	Prev    raft.LogID
	Entries []raft.Entry
}

// RelayReply answers [Relay].
type RelayReply struct {
	// Stored is the voter's commit index. Its log is durable up to that index.
	Stored raft.Index
	// Lacked is the last entry that was committed without this voter, and reached it only afterwards, or 0.
	Lacked raft.Index

	// Incarnation is the random ID of the voter's data directory, which reveals a lost disk. See [raft.Incarnation].
	Incarnation uint64
}

// Bulk implements [raft.Body]. Even an empty Relay is queued with the messages that carry entries, so that it can't
// overtake them.
func (*Relay) Bulk() bool { return true }

// Bulk implements [raft.Body].
func (*RelayReply) Bulk() bool { return false }

// EntriesOf returns the log entries that a message carries.
func EntriesOf(body raft.Body) []raft.Entry {
	switch b := body.(type) {
	case *AppendEntries:
		return b.Entries
	case *Relay:
		return b.Entries
	}
	return nil
}

// HeadOf is never sent. As the body of a message, it makes transport.Encode append only the part of Message's encoding
// that precedes the frames of its entries. The transports use it to send entries without a copy.
type HeadOf struct{ Message *raft.Message }

// Bulk implements [raft.Body].
func (HeadOf) Bulk() bool { return false }
