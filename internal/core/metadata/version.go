package metadata

import (
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// The group's version is a state machine version that all members support. It is stored in the configuration, and never
// decreases. So once a version is committed, any member may propose commands that need it. A program that is too old
// stops at the configuration entry, before it reaches those commands.

// raiseVersion raises the group's state machine version to the highest one that all members allow, and reports whether
// it did. Beyond h.LeastVersion, it needs a recent report from every member. The versions stored in the configuration are not enough, because
// a member that is down may be in the middle of a downgrade.
func raiseVersion(next *raft.Configuration, h *evidence) bool {
	lowest := uint32(math.MaxUint32)
	// order: map iteration order does not matter, because the loop only computes a minimum.
	for id, r := range h.Reports {
		if next.IsWitness(id) { // a witness has no state machine
			continue
		}
		if r == nil {
			lowest = 0
			break
		}
		lowest = min(lowest, r.Allows())
	}
	lowest = max(lowest, h.LeastVersion)
	if lowest <= next.Version {
		return false
	}
	next.Version = lowest
	return true
}

// versionRises reports whether this leader expects to raise the group's version soon, because all members seem ready for it.
func (v *View) versionRises() bool {
	conf := v.Log.Configuration()
	holdsBack := func(p raft.Peer) bool {
		if p.Priority == raft.Witness {
			return false
		}
		f := v.follower(p.ID)
		return conf.Description(p.ID).Version <= conf.Version || (f != nil && f.report != nil && f.report.Allows() <= conf.Version)
	}
	return v.State.allows() > conf.Version && !slices.ContainsFunc(conf.Members(), holdsBack)
}

// ErrVersion returns the error for a command that needs a higher state machine version than the group has. The text
// says which members of conf, the newest configuration, to upgrade.
func ErrVersion(needs, has uint32, conf *raft.Configuration, hosted bool) error {
	var lagging []string
	for _, p := range conf.Members() {
		if v := conf.Description(p.ID).Version; v < needs && p.Priority != raft.Witness {
			lagging = append(lagging, fmt.Sprintf("%s (version %d)", p.ID, v))
		}
	}
	advice := "all members have been upgraded, and it rises as soon as they all answer the leader"
	if hosted {
		advice += ", and no process that shares a group with one of them runs the earlier program"
	}
	// Members' versions are not recorded while conf.Life is 0, so the outdated members can't be listed.
	if conf.Life == 0 {
		advice = "members tell their versions only once the group has a life ID; " + message.AdviceWithoutLife
	} else if len(lagging) > 0 {
		advice = "upgrade or remove " + strings.Join(lagging, ", ")
	}
	return fmt.Errorf("%w: the command needs version %d, but the group has version %d: %s",
		raft.ErrVersion, needs, has, advice)
}
