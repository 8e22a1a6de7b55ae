package roster

import (
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// This file recognizes the peers that a forced recovery has excluded. The core's forced_recovery.go has the rules.

// predatesRecovery reports whether a peer may have missed the last forced recovery, because its messages lack the
// recovery's term. A known voter must confirm that such a peer is a member.
func (v *View) predatesRecovery(id raft.PeerID) bool {
	term, s := v.configuration().Recovery.Term, v.contact(id)
	return term != 0 && v.log.Founded() && v.can(Recoveries) &&
		(s == nil || s.recovered < term)
}

// leftOutOfOldRecovery reports whether a forced recovery has excluded the peer, judging by the configurations in the
// log. It is needed for stored logs, in which early releases have neither set nor preserved Configuration.Recovery.
func (v *View) leftOutOfOldRecovery(id raft.PeerID) bool {
	if v.configuration().Recovery.Term != 0 {
		return false
	}
	lists := func(k *raft.Configuration) bool { _, member := k.Peer(id); return member }
	last := v.log.NewestConfiguration(lists)
	follows := func(k *raft.Configuration) bool { return k.Index > last.Index && !k.Founded() }
	return last != nil && last.Founded() && v.log.NewestConfiguration(follows) != nil
}

// tellRecovery reports this group's last forced recovery to the sender of m, if the sender is a leader or candidate
// that may have missed the recovery.
func (v *View) tellRecovery(m *raft.Message) {
	switch m.Body.(type) {
	case *message.Heartbeat, *message.RequestVote:
		if entry := v.configuration().Recovery; v.predatesRecovery(m.From) && entry.Index <= v.log.Commit() {
			v.answerAt(m, &message.Hello{Recovery: entry})
		}
	}
}
