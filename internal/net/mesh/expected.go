package mesh

import (
	"slices"
	"sync"
	"time"

	"github.com/jraft-go/jraft/raft"
)

// remoteMember names a member of another process.
type remoteMember struct {
	group raft.GroupID
	id    raft.PeerID
}

// maxReceivers is how many of the introductions in a ping are for the receivers of recent messages. The others are for
// members to which the transport stays connected, and for the last confirmed member.
const maxReceivers = maxIntroductions / 2

// expected tracks which members this process expects at one address, and which processes act as those members.
type expected struct {
	mu sync.Mutex
	// receivers is a sample of the members to which messages were sent lately.
	receivers []receiver
	// confirmed is the last member for this address that has shown the same life ID as its local peer.
	confirmed remoteMember
	// speakers are the last two processes that have acted as a member for this address, the latest first.
	speakers [2]speaker
}

type receiver struct {
	remoteMember
	// sentAt is when expected.recent first saw the latest message. It is zero until then, so that sending reads no clock.
	sentAt time.Time
}

// speaker is a process that has acted as a member, on a connection in either direction.
type speaker struct {
	process string
	id      raft.PeerID
	heardAt time.Time
}

// noteReceivers adds the receivers of messages to the sample.
func (e *expected) noteReceivers(msgs []raft.Message) {
	e.mu.Lock()
	defer e.mu.Unlock()
	for i := range msgs[:min(len(msgs), maxReceivers)] {
		to := receiver{remoteMember: remoteMember{msgs[i].Group, msgs[i].To}}
		at := slices.IndexFunc(e.receivers, func(r receiver) bool { return r.remoteMember == to.remoteMember })
		if at < 0 && len(e.receivers) < maxReceivers {
			e.receivers = append(e.receivers, to)
			continue
		}
		if at < 0 {
			at = slices.IndexFunc(e.receivers, func(r receiver) bool { return !r.sentAt.IsZero() })
		}
		if at >= 0 {
			e.receivers[at] = to
		}
	}
}

// recent returns the receivers of messages that are at most maxAge old, and the last confirmed member.
func (e *expected) recent(maxAge time.Duration) (receivers []remoteMember, confirmed remoteMember) {
	e.mu.Lock()
	defer e.mu.Unlock()
	for i := range e.receivers {
		r := &e.receivers[i]
		if r.sentAt.IsZero() {
			r.sentAt = time.Now()
		}
	}
	e.receivers = slices.DeleteFunc(e.receivers, func(r receiver) bool { return time.Since(r.sentAt) > maxAge })
	for _, r := range e.receivers {
		receivers = append(receivers, r.remoteMember)
	}
	return receivers, e.confirmed
}

// hasSentTo reports whether the sample has a message to the member after the time since.
func (e *expected) hasSentTo(m remoteMember, since time.Time) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return slices.ContainsFunc(e.receivers, func(r receiver) bool {
		return r.remoteMember == m && (r.sentAt.IsZero() || r.sentAt.After(since))
	})
}

func (e *expected) confirm(m remoteMember) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.confirmed = m
}

// noteSpeaker records that a process acts as the member id.
func (e *expected) noteSpeaker(process string, id raft.PeerID) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.speakers[0].process != process {
		e.speakers[1] = e.speakers[0]
	}
	e.speakers[0] = speaker{process, id, time.Now()}
}

// forgetSpeaker is called when a stream from a process has broken. The process may have died, and must not count as a rival of
// its successor.
func (e *expected) forgetSpeaker(process string) {
	e.mu.Lock()
	defer e.mu.Unlock()
	for i := range e.speakers {
		if e.speakers[i].process == process {
			e.speakers[i] = speaker{}
		}
	}
}

// hasRival reports whether a process other than the given one has acted as the member id after the time since.
func (e *expected) hasRival(process string, id raft.PeerID, since time.Time) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return slices.ContainsFunc(e.speakers[:], func(s speaker) bool {
		return s.process != process && s.id == id && s.heardAt.After(since)
	})
}

// isSpeaker reports whether the process is one of the last two that have acted as a member.
func (e *expected) isSpeaker(process string) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.speakers[0].process == process || e.speakers[1].process == process
}

// expectedMembers returns a sample of the members that should be at the peer's address, and the encoded introductions of
// their peers in this process.
func (p *peer) expectedMembers() (members []remoteMember, introductions string) {
	// Remember a receiver for longer than checkProcess tolerates its absence.
	all, confirmed := p.expected.recent(2 * p.t.o.Times.Silence)
	if p.isKept() {
		all = p.t.kept.appendSample(all, p, maxIntroductions-1)
	}
	// Keep asking for the confirmed member, because the sample may have only groups that a Host lacks. Stop when its ID
	// is no longer expected, because a replaced member may still run.
	if slices.ContainsFunc(all, func(m remoteMember) bool { return m.id == confirmed.id }) {
		all = append(all, confirmed)
	}
	var own []introduction
	onlyIdentified := false
	for _, m := range all {
		local, isIdentified := p.t.members.introduce(m.group)
		// The heartbeats between Hosts have a group without a life ID, which any deployment's Host would match.
		if isIdentified && !onlyIdentified {
			members, own, onlyIdentified = nil, nil, true
		}
		if local.id != "" && isIdentified == onlyIdentified && !slices.Contains(members, m) {
			members, own = append(members, m), append(own, local)
		}
	}
	return members, formatIntroductions(own)
}

// stillNeeds reports whether this process stays connected to a member at the peer's address, or has just sent to it. A member
// that was removed from its group is expected for longer, because [peer.expectedMembers] remembers receivers.
func (p *peer) stillNeeds(m remoteMember) bool {
	// The limit is below the time for which checkProcess tolerates an absence, so the last messages to a removed member
	// don't cause a warning.
	return p.t.kept.find(m.group, m.id) == p || p.expected.hasSentTo(m, time.Now().Add(-p.t.o.Times.Silence/2))
}

// noteIntroductions records that the process at the other end of an incoming stream acts as these members. It skips
// members that are known to be in another group than their local peer. An empty member counts, because an empty member
// of another deployment may have joined the group in its place.
func (in *inbound) noteIntroductions(theirs []introduction) {
	for _, m := range theirs {
		own, _ := in.t.members.introduce(m.group)
		bothKnowLife := own.life != 0 && m.life != 0
		if own.id == "" || m.id == "" || !in.allows(m.id) || (bothKnowLife && own.life != m.life) {
			continue
		}
		if p := in.peerOf(in.t, remoteMember{m.group, m.id}); p != nil {
			in.speaksFor = p
			p.expected.noteSpeaker(in.process, m.id)
			if bothKnowLife {
				p.expected.confirm(remoteMember{m.group, m.id})
			}
		}
	}
}

// peerOf returns the peer for the address at which this process expects a member of the remote process, or nil. It
// prefers the configured address to the advertised one.
func (r *Remote) peerOf(t *Transport, m remoteMember) *peer {
	if p := t.kept.find(m.group, m.id); p != nil {
		return p
	}
	return r.peer
}
