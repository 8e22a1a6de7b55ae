package sim

import (
	"errors"
	"slices"
	"time"

	"github.com/jraft-go/jraft/internal/core"
	decide "github.com/jraft-go/jraft/internal/member"
	"github.com/jraft-go/jraft/internal/member/apply"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/internal/sim/checkers"
	"github.com/jraft-go/jraft/internal/sim/record"
	"github.com/jraft-go/jraft/internal/sim/swarm"
	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/raft"
)

// drawsWitnesses reports whether this simulation run has witnesses. One run in six does, except runs with other Raft
// libraries, which don't support them.
func (c *Cluster) drawsWitnesses() bool {
	return c.Swarm == nil && c.Script == nil && c.User == nil && c.Protocol == nil && swarm.HasWitnesses(c.Seed)
}

// refusesCalls fails the client operations with ErrNotLeader if the member is a witness, and reports whether it did. In
// production, too, a witness rejects calls before they reach the core.
func (m *member) refusesCalls(ops ...*op) bool {
	if !m.Witness {
		return false
	}
	for _, o := range ops {
		o.Refused(raft.NotAppended, raft.ErrNotLeader)
	}
	return true
}

// fullMembers returns the group without its witnesses.
func (c *Cluster) fullMembers() []*member {
	return slices.DeleteFunc(c.group(), func(m *member) bool { return m.Witness })
}

// leaveToWitness injects a fault that tends to leave the witness with the longest log. It blocks replication to most
// full voters for a while, and then crashes the leader.
func (c *Cluster) leaveToWitness(e *episode) {
	l := c.leader()
	if l == nil {
		return
	}
	var slow []int
	for _, m := range c.members {
		if !m.Witness && e.sides[m.Index] < 0.75 {
			slow = append(slow, m.Index)
		}
	}
	mend := c.cut([]int{l.Index}, slow, bulk, fetches)
	c.after(e.span/4, func() {
		mend()
		if c.firing {
			l.crash(e.which < 0.5, c.restartAfter(e)+time.Duration(e.who*float64(4*c.swarm.Election)))
		}
	})
}

// The following functions simulate an operator who changes the membership of a group with witnesses.

// withWitnesses sometimes swaps the given membership change for one that adds or replaces a witness or a full voter. It
// may also mislabel a witness as a full member or the reverse, to simulate an operator's mistake.
func (c *Cluster) withWitnesses(
	draw *swarm.Stream, conf *raft.Configuration, edits []message.Edit,
) []message.Edit {
	w := &c.swarm.Witnesses
	aimed, mistaken := draw.Chance(w.Aimed), draw.Chance(w.Mistaken)
	witness, who, whom := draw.Chance(0.5), draw.Unit(), draw.Unit()
	if aimed {
		witness = witness || !slices.ContainsFunc(conf.Voters, isWitness)
		if swap := c.replacement(conf, witness, who, whom); swap != nil {
			edits = swap
		}
	}
	if e := &edits[0]; mistaken && e.Kind != message.EditRemove {
		e.Peers[0].Priority = swarm.Kind(!isWitness(e.Peers[0]))
		c.report.Witnesses.Misfits++
	}
	return edits
}

// replacement returns a membership change that replaces a witness with a witness, or a full voter with a full voter. If
// there is nobody to replace, the change only adds. It returns nil if no suitable machine is available.
func (c *Cluster) replacement(
	conf *raft.Configuration, witness bool, who, whom float64,
) []message.Edit {
	outside := c.spares(conf, witness)
	if len(outside) == 0 {
		return nil
	}
	edits := []message.Edit{editOf(message.EditAdd, outside[swarm.Scale(who, len(outside))])}
	otherKind := func(p raft.Peer) bool { return isWitness(p) != witness }
	if old := slices.DeleteFunc(slices.Clone(conf.Voters), otherKind); len(old) > 0 {
		edits = append(edits, editOf(message.EditRemove, old[swarm.Scale(whom, len(old))]))
	}
	return edits
}

// spares returns the machines that could be added to conf: either only witnesses, or only full members.
func (c *Cluster) spares(conf *raft.Configuration, witness bool) []raft.Peer {
	return slices.DeleteFunc(c.peers(), func(p raft.Peer) bool {
		_, member := conf.Peer(p.ID)
		return member || c.member(p.ID).gone || isWitness(p) != witness
	})
}

// keepTwoFullVoters fixes a membership change that would leave a witness with only one full voter, which is invalid. It
// adds another full voter if one is available, and otherwise removes the witness too.
func (c *Cluster) keepTwoFullVoters(conf *raft.Configuration, edits []message.Edit) []message.Edit {
	at := slices.IndexFunc(conf.Voters, isWitness)
	if _, err := message.ApplyEdits(conf, edits); err == nil || at < 0 {
		return edits
	}
	if outside := c.spares(conf, false); len(outside) > 0 {
		return append(edits, editOf(message.EditAdd, outside[0]))
	}
	witness := conf.Voters[at]
	edits = slices.DeleteFunc(edits, func(e message.Edit) bool { return e.Peers[0].ID == witness.ID })
	return append(edits, editOf(message.EditRemove, witness))
}

func editOf(kind message.EditKind, p raft.Peer) message.Edit {
	return message.Edit{Kind: kind, Peers: []raft.Peer{p}}
}

func isWitness(p raft.Peer) bool { return p.Priority == raft.Witness }

// changeKind erases a member's data, and restarts a witness as a full member or the reverse. The initial configuration
// is left empty, because the member won't start if it is listed in its old role.
func (m *member) changeKind(e *episode) {
	m.emptyAs(!m.Witness, raft.Configuration{}, e)
}

// checkOtherKind checks that a witness refuses to start as a full member on its own data directory, and the reverse.
func (m *member) checkOtherKind(o core.Options, log logmanager.Stored, state decide.Recovered) {
	k := m.OnDisk()
	if !m.c.swarm.Witnesses.On() || m.snapshots.EverDamaged() ||
		checkers.Listed(k, m.ID) != log.HardState.Incarnation ||
		state.Snapshot.Configuration.Index > k.Index {
		return
	}
	o.Witness = !o.Witness
	_, err := decide.New[*op](m.clock(), decide.Options{
		Core: o, Log: log, State: state, Applier: apply.NewWitness(0),
	})
	m.c.check(errors.Is(err, raft.ErrBadConfiguration), checkers.NoState,
		"m%d starts as the other kind of member on its directory: %v", m.Index, err)
}

// correctKinds erases and restarts each member that runs as a witness but is configured as a full member, or the
// reverse, as an operator would.
func (c *Cluster) correctKinds() {
	if !c.swarm.Witnesses.On() {
		return
	}
	c.await("the leader's configuration is committed", func() bool {
		l := c.leader()
		return l != nil && l.Status.Configuration.Index <= l.Status.Committed &&
			!l.Status.Configuration.Joint()
	}, c.now+c.convergenceBound())
	conf := c.leader().Status.Configuration
	for _, m := range c.group() {
		if conf.IsWitness(m.ID) != m.Witness {
			m.changeKind(&episode{})
		}
	}
}

// saveCheckpoint persists a witness's commit position once per election timeout, as production code does.
func (m *member) saveCheckpoint() {
	if k := m.Status.Checkpoint; k.Committed.Index > 0 && !m.disk.Held && m.c.now-m.checkpointAt >= m.c.swarm.Election {
		m.checkpoint, m.checkpointAt = k, m.c.now
	}
}

// witnessAtLimit reports whether the group may reject commands because the witness's log is at its size limit and can't
// be compacted. Compaction is blocked while some majority has no regular voter that is healthy, or can catch up from
// the witness.
func (c *Cluster) witnessAtLimit(healthy []*member) bool {
	conf, limit := c.history.Members(), c.swarm.Limits.CatchUpBytes
	full := func(id raft.PeerID) bool {
		return c.counts(conf, id, func(m *member) bool {
			return !m.Witness && (slices.Contains(healthy, m) || slices.ContainsFunc(healthy, m.getsRelayFrom))
		})
	}
	keeps := !checkers.InEveryMajority(conf.Voters, full) ||
		(conf.Joint() && !checkers.InEveryMajority(conf.Outgoing, full))
	atLimit := func(m *member) bool {
		return m.Witness && conf.IsVoter(m.ID) && int64(max(m.mustKeep(), m.unconfirmed(healthy))) >= limit
	}
	return c.history.Excuse(checkers.WitnessAtLimit,
		limit > 0 && keeps && slices.ContainsFunc(c.members, atLimit))
}

// getsRelayFrom reports whether w is a witness that can currently forward log entries to voter m.
func (m *member) getsRelayFrom(w *member) bool {
	c, n := m.c, len(m.c.members)
	linked := c.links[w.Index*n+m.Index].dead == [lanes]bool{} && c.links[m.Index*n+w.Index].dead == [lanes]bool{}
	return w.Witness && linked && m.up() && !m.disk.Held &&
		m.Status.Configuration.IsVoter(w.ID) && m.Status.Last.Index+1 >= w.Status.First
}

// mustKeep returns how many bytes of log a witness may retain. It may keep an entry until every majority includes a
// non-witness voter that stores it. A witness that was elected leader may also keep everything after its commit index
// at that time.
func (m *member) mustKeep() int {
	h := m.c.history
	known := h.StoredInEveryMajority()
	if m.committedAtElection != 0 {
		known = min(known, m.committedAtElection)
	}
	return h.BytesAfter(m.Member, known)
}

// noteOutage records the commit index that m knows, at the time when other members begin to fail for good.
func (m *member) noteOutage() {
	m.committedAtOutage = max(m.Status.Committed, m.checkpoint.Committed.Index)
}

// unconfirmed returns the size of the entries that a witness must keep, even if enough full voters have stored them. The
// witness did not know them as committed when the outage began, and no healthy member can know that they are stored.
func (m *member) unconfirmed(healthy []*member) int {
	known := m.committedAtOutage
	for _, knower := range healthy {
		known = max(known, knower.confirmedInEveryMajority())
	}
	return m.c.history.BytesAfter(m.Member, known)
}

// confirmedInEveryMajority returns the highest committed index that, by the replies that m has received since its start,
// a full voter of every majority has stored on the disk that the configuration lists.
func (m *member) confirmedInEveryMajority() raft.Index {
	k, i := m.c.history.Members(), m.c.history.Commit()
	has := func(id raft.PeerID) bool {
		listed := checkers.Same(m.c.member(id).Durable.Hard.Incarnation, checkers.Listed(k, id))
		return listed && !k.IsWitness(id) && (id == m.ID || m.confirmed[id] >= i)
	}
	for i > 0 && !(checkers.InEveryMajority(k.Voters, has) && (!k.Joint() || checkers.InEveryMajority(k.Outgoing, has))) {
		i--
	}
	return i
}

// noteConfirmation records up to which index the sender of a reply says that it has stored the log.
func (m *member) noteConfirmation(msg *raft.Message) {
	var stored raft.Index
	switch b := msg.Body.(type) {
	case *message.AppendEntriesReply:
		stored = b.Match
	case *message.HeartbeatReply:
		stored = b.Match
	case *message.InstallSnapshotReply:
		stored = b.Match
	case *message.RelayReply:
		stored = b.Stored
	}
	// A reply to a former leader, as from before its restart, tells it nothing.
	_, relayed := msg.Body.(*message.RelayReply)
	awaited := relayed || (m.Status.Role == core.Leader && m.Status.Term == msg.Term)
	if m.c.history.Witnesses && awaited && stored > m.confirmed[msg.From] {
		m.confirmed[msg.From] = stored
	}
}

// countWitnesses updates the run's witness statistics, such as elections and compactions, from the member's output o.
// The status and the configuration date from before o.
func (m *member) countWitnesses(
	before *core.Status, o *core.Output, committed *raft.Configuration,
) {
	n := &m.c.report.Witnesses
	count := func(n *int, happened bool) { *n += int(record.Bit(happened)) }
	if m.Witness {
		if m.Status.Role == core.Leader && before.Role != core.Leader {
			n.Led, n.RunsLed, m.committedAtElection = n.Led+1, 1, max(before.Committed, before.Checkpoint.Committed.Index)
		}
		count(&n.Compacted, o.Write.Compact > 0)
		count(&n.Skipped, o.Write.Reset.Index > 0)
	}
	for i := range o.Placed {
		count(&n.Refused, errors.Is(o.Placed[i].Err, raft.ErrDiskFull) &&
			slices.ContainsFunc(m.Status.Peers, func(p core.PeerStatus) bool { return p.Witness.Full() }))
	}
	if k := m.c.history.Members(); k != committed && k.Joint() && !committed.Joint() {
		was, is := witnessAmong(k.Outgoing), witnessAmong(k.Voters)
		count(&n.Added, was == "" && is != "")
		count(&n.Replaced, was != "" && is != "" && was != is)
		count(&n.Removed, was != "" && is == "")
		count(&n.Beside, was != "" && was == is)
	}
}

func witnessAmong(voters []raft.Peer) raft.PeerID {
	if at := slices.IndexFunc(voters, isWitness); at >= 0 {
		return voters[at].ID
	}
	return ""
}
