package raft

import "slices"

// ErrUnfit is the same error as [ErrNotElectable].
//
// Deprecated: Use ErrNotElectable.
var ErrUnfit = ErrNotElectable

// ErrQuorumAlive is the same error as [ErrQuorumAvailable].
//
// Deprecated: Use ErrQuorumAvailable.
var ErrQuorumAlive = ErrQuorumAvailable

// Frame returns the entry's frame, in new memory.
//
// Deprecated: Use [Entry.AppendFrame].
func (e *Entry) Frame() []byte { return e.AppendFrame(nil) }

// Bulk reports whether the message has a body whose Bulk method returns true.
//
// Deprecated: Use the Bulk method of [Body].
func (m *Message) Bulk() bool { return m.Body != nil && m.Body.Bulk() }

// SameVoters reports whether the same peers vote in both configurations, neither of which is joint.
// Addresses and priorities may differ.
//
// Deprecated: Compare the ids in Voters, or use [Configuration.SameMembers].
func (c *Configuration) SameVoters(o *Configuration) bool {
	return len(c.Voters) == len(o.Voters) &&
		!slices.ContainsFunc(c.Voters, func(p Peer) bool { return !hasPeer(o.Voters, p.ID) })
}
