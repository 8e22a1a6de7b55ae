package replica

import (
	"fmt"
	"slices"

	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/internal/operate/health"
	"github.com/jraft-go/jraft/raft"
)

// logged is what the loop has already logged of the status, so that each thing is logged once.
type logged struct {
	mismatched []raft.PeerID
	superseded bool
	givenUp    string
	believed   raft.PeerID
	relocated  []raft.Peer
	refused    int                    // messages
	noVote     map[raft.PeerID]uint64 // with the incarnation that was listed then
	awaited    []raft.PeerID          // voters that the first election waits for
	rolledBack bool
}

// report logs what is new in the status s. Before is the previous one; nil: there is none.
func (l *loop) report(before, s *View, refused []core.Refused) {
	log := l.replica.log
	for _, r := range refused[l.logged.refused:] {
		log.Warn("raft: refused a message; others like it are only counted, in Status.RefusedRequests",
			"member", string(r.From), "cause", r.Why)
	}
	l.logged.refused = len(refused)
	if before != nil && !before.Removed && s.Removed {
		log.Info("raft: this member was removed from the group; it can be stopped",
			"configuration", s.Configuration.String())
	}
	if before != nil && before.Blocked == nil && s.Blocked != nil {
		log.Warn("raft: this leader can't commit or apply anything; it steps down as soon as another "+
			"voter could win an election", "error", s.Blocked)
	}
	l.reportVotes(s)
	// Voters start a moment apart, and a rival may end the first round of pre-votes early.
	overdue := s.leaderless != nil && s.at-s.leaderless.since >= s.electionTimeout
	if overdue && len(s.Awaited) > 0 && !slices.Equal(s.Awaited, l.logged.awaited) {
		l.logged.awaited = s.Awaited
		var unreachable []string
		for _, id := range s.Awaited {
			p, _ := s.Configuration.Peer(id)
			if err := l.replica.peerError(p.Addr); err != nil {
				unreachable = append(unreachable, fmt.Sprintf("%s: %v", id, err))
			}
		}
		log.Warn("raft: the first election of this group waits for voters that have not agreed yet; "+
			"start them, or see why they can't be reached. Soon a majority will be enough, not counting "+
			"empty members with BootstrapNever, unless a voter "+
			"refuses because it has data: then look for the data that is missing here. If such a voter is "+
			"gone for good, restart the others, or see ResetPeers",
			"members", s.Awaited, "unreachable", unreachable)
	}
}

// reportRollback logs that this member lacks what it had acknowledged.
func (l *loop) reportRollback(rolledBack bool) {
	if rolledBack && !l.logged.rolledBack {
		l.replica.log.Error("raft: the log lacks entries that this member had acknowledged: " +
			"somebody has put back an older copy of its directory, or the disk has lost writes that it " +
			"had confirmed. The leader sends them again; look at the disk")
	}
	l.logged.rolledBack = rolledBack
}

// reportVotes logs which voters have no vote at present, and when they have it back.
func (l *loop) reportVotes(s *View) {
	log, hasLeader := l.replica.log, s.Leader.ID != ""
	for _, id := range s.NoVote {
		if _, known := l.logged.noVote[id]; known {
			continue
		}
		if l.logged.noVote == nil {
			l.logged.noVote = map[raft.PeerID]uint64{}
		}
		l.logged.noVote[id] = s.Configuration.Incarnation(id)
		switch {
		case s.Superseded, health.WhyGivenUp(s.Status) != "", slices.Contains(s.MismatchedPeers, id):
		case id == l.replica.opts.ID && s.Configuration.IsWitness(id) && !l.replica.opts.Witness:
			log.Error("raft: this member is the witness of its group, but runs as a full member, so its " +
				"vote does not count; start it empty, as a witness")
		case id == l.replica.opts.ID:
			log.Warn("raft: this member has lost its log, or a part of it, so its vote does not count " +
				"until the leader has brought it up to date; nothing needs to be done")
		case hasLeader && s.Configuration.IsWitness(id):
			log.Warn("raft: the witness has lost its log, or a part of it, so its vote does not count "+
				"until it runs as a witness and is up to date", "member", id)
		case hasLeader:
			log.Warn("raft: a voter has lost its log, or a part of it, so its vote does not count until it "+
				"is up to date; nothing needs to be done", "member", id)
		case l.replica.opts.Witness:
			log.Error("raft: there is no leader, and a full voter has lost its log, or a part of it; start "+
				"one that still has its data. If there is none, restore a backup as a new group: a witness "+
				"has no state", "member", id)
		default:
			log.Error("raft: there is no leader, and the vote of a voter does not count because it has "+
				"lost its log, or a part of it; start another voter that still has its log. If there is "+
				"none, see ResetPeers and Recover", "member", id)
		}
	}
	for id, before := range l.logged.noVote {
		if !hasLeader || slices.Contains(s.NoVote, id) { // without a leader the list proves nothing
			continue
		}
		delete(l.logged.noVote, id)
		// A change of role empties the list, too. Only a new incarnation proves that the vote is back.
		if now := s.Configuration.Incarnation(id); now != 0 && now != before {
			log.Info("raft: the vote of a voter that had lost its log counts again", "member", id)
		}
	}
}

// reportGivenUp logs that the group was recovered without this member.
func (l *loop) reportGivenUp(c *core.Status) {
	why := health.WhyGivenUp(c)
	if why != "" && why != l.logged.givenUp {
		l.replica.log.Error("raft: " + why)
		l.logged.givenUp = why
	}
}
