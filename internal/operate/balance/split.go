package balance

import (
	"slices"

	"github.com/jraft-go/jraft/raft"
)

// views is one group as each of its replicas sees it.
type views map[raft.PeerID]*Group

// split reports whether the replicas form more than one group. Either it was founded twice, or it
// was recovered and the majority that was taken for lost has returned. Terms and indexes don't say
// which side has the right data.
func (v views) split() bool {
	for id, own := range v {
		for otherID, other := range v {
			if own.Life != 0 && other.Life != 0 && own.Life != other.Life {
				return true
			}
			if _, known := other.Member(id); !known && v.viable(id) && v.viable(otherID) {
				return true
			}
		}
	}
	return false
}

// viable reports whether a replica leads, or a majority shares its configuration. Leftovers never
// are such a majority, because the change that replaced their configuration has reached one.
func (v views) viable(id raft.PeerID) bool {
	own := v[id]
	if !own.Has(id) {
		return false
	}
	voters := own.Voters()
	agreeing := filter(voters, func(m Member) bool {
		other := v[m.ID]
		return other != nil && other.Index == own.Index && slices.Equal(other.Members, own.Members)
	})
	return own.Leader == id || own.Index > 0 && !own.Changing && len(agreeing) > len(voters)/2
}
