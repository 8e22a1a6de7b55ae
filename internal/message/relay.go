package message

import "github.com/jraft-go/jraft/raft"

// Relay passes committed entries from a witness to a full voter that does not get them from the leader. Prev and all
// entries are committed, and the first entry follows Prev. Without entries it only asks for a [RelayReply].
type Relay struct {
	Prev    raft.LogID
	Entries []raft.Entry
}

// RelayReply answers [Relay].
type RelayReply struct {
	// Stored is the last entry that the voter knows to be committed. The voter's log is durable up to there.
	Stored raft.Index
	// Lacked is the last entry that was already committed when it was added to the voter's log, or 0.
	Lacked raft.Index

	Incarnation uint64 // identifies the voter's data directory, see [raft.Incarnation]
}

// Bulk implements [raft.Body]. A Relay without entries must not overtake the entries that it asks about.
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
