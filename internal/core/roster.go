package core

import (
	"slices"
	"time"

	"github.com/jraft-go/jraft/internal/core/roster"
	"github.com/jraft-go/jraft/raft"
)

// This file connects the core with package roster, which screens every message and knows where the peers are.

// Served is the type of [Options].LastServed.
type Served = roster.Served

// These types are a part of [Status].
type (
	Refused  = roster.Refused
	Survivor = roster.Survivor
)

// roster returns the view of this member's roster at this moment. It is inlined, which keeps the view on the stack.
func (c *Core) roster() *roster.View {
	return c.known.In(rosterMember{c}, &c.o.Identity, &c.log,
		roster.Facts{Now: c.now, Slack: lagMargin * c.hosted.lag, WasMember: c.wasMember, WasCurrent: c.wasCurrent})
}

// Address returns the address to which a peer's messages are sent.
func (c *Core) Address(id raft.PeerID) (string, bool) { return c.roster().Address(id) }

// Served returns the record to store for [Options].LastServed. It changes rarely, and is zero for most members.
func (c *Core) Served() Served { return c.known.Served() }

// SetHints replaces the alternative addresses to try for unreachable members. The list may include this member.
func (c *Core) SetHints(now time.Duration, hints []raft.Peer) {
	c.advance(now)
	c.roster().SetHints(hints)
}

// CompareLogs asks the new voters of a forced recovery, and all former members but witnesses, for their last entries.
// Their answers replace those in [Status].Survivors.
func (c *Core) CompareLogs(now time.Duration, voters []raft.Peer) {
	c.advance(now)
	c.roster().CompareLogs(voters, func(id raft.PeerID) bool { return c.voteStatus(id).suspended() })
}

// rosterMember implements [roster.Member].
type rosterMember struct{ c *Core }

func (m rosterMember) Leader() raft.PeerID                  { return m.c.leader }
func (m rosterMember) HeardLately() bool                    { return m.c.heardLately() }
func (m rosterMember) Removed() bool                        { return m.c.removed() }
func (m rosterMember) LeftOut() bool                        { return m.c.leftOut() }
func (m rosterMember) StepDown(term raft.Term, cause error) { m.c.becomeFollower(term, "", cause) }
func (m rosterMember) RenewIncarnation()                    { m.c.renewIncarnation() }
func (m rosterMember) RefusedCandidate(id raft.PeerID)      { m.c.noteRefusedCandidate(id) }
func (m rosterMember) Found(id raft.PeerID)                 { m.c.planHeartbeat(id) }

func (m rosterMember) ChangingAddr(id raft.PeerID) (string, bool) {
	l := m.c.leading
	if l == nil {
		return "", false
	}
	if l.change != nil {
		for i := range l.change.joiners {
			if p := l.change.joiners[i].peer; p.ID == id {
				return p.Addr, true
			}
		}
	}
	for i := range l.leavers {
		if p := l.leavers[i].peer; p.ID == id {
			return p.Addr, true
		}
	}
	return "", false
}

func (m rosterMember) Keeps(id raft.PeerID) bool {
	return m.c.peer(id) != nil && !slices.ContainsFunc(m.c.leading.leavers, func(l leaver) bool { return l.peer.ID == id })
}

func (m rosterMember) SendAt(to raft.PeerID, addr string, body raft.Body) {
	at := len(m.c.out.Messages)
	m.c.send(to, body)
	if at < len(m.c.out.Messages) {
		m.c.out.Messages[at].Envelope.Via = addr
	}
}

func (m rosterMember) Discard(from raft.Index) {
	m.c.dropHeldMessages()
	m.c.log.Discard(from)
}
