package core

import (
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/jraft-go/jraft/internal/core/metadata"
	"github.com/jraft-go/jraft/internal/envelope"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/replicator"
)

// Member metadata is what a configuration says about its members besides who they are: their
// versions, labels and schemas, and whose state has diverged. Followers report theirs, and the
// leader appends a configuration with the same members and the new metadata. Package metadata has
// the rules.
//
// Without it a command could reach a state machine that is too old to apply it, and a member with a
// wrong state could pass that state on.
//
// It changes three decisions of the paper: a leader refuses a command that some member could not
// apply, it refuses a new voter that runs too old a version, and it sends no snapshot while its own
// state has diverged.

// report sends this member's metadata to the leader, if the configuration lacks some of it. It runs after a heartbeat
// reply. Reads may cause many heartbeats, so reports are rate-limited.
func (c *Core) report(round uint64) {
	conf := c.configuration()
	c.metadata.RequestRecheck(conf, c.applied, c.wasCurrent && !c.needsReplay() && !c.o.Witness)
	schema := c.schemaNews()
	if c.now >= c.reportAt && (c.metadata.HasNews(conf) || schema != "") &&
		c.understands(c.leader, envelope.Revision1) {
		c.reportAt = c.now + c.times.report
		r := c.metadata.Report(round)
		r.Schema = schema
		c.send(c.leader, r)
	}
}

func (c *Core) onReport(from raft.PeerID, b *message.Report) {
	p := c.peer(from)
	if p == nil || b.Round > c.leading.round {
		return
	}
	if (raft.Description{ID: from, Labels: b.Labels}).Validate() != nil {
		c.dropMessage(from, "it describes itself with invalid labels")
		return
	}
	newest := p.report == nil || p.report.Round <= b.Round
	if newest && b.Round != 0 {
		p.report = b
	}
	if (newest || b.Round == 0) && b.Schema != "" && c.o.CheckCommand != nil {
		p.schema = b.Schema
	}
}

// reportOf returns the recent metadata report of this leader or a peer, or nil. An older report does not count,
// because its sender may have restarted with another program.
func (c *Core) reportOf(id raft.PeerID) *message.Report {
	if id == c.o.ID {
		return c.metadata.Report(c.leading.round)
	}
	if s := c.peerRevision(id); s != nil && s.understands == envelope.Revision0 {
		return &message.Report{} // a member of revision 0 has no version and no labels
	}
	p := c.peer(id)
	if p == nil || p.report == nil || c.now-time.Duration(p.report.Round) > c.times.revision {
		return nil
	}
	return p.report
}

// reviewDue reports whether this member leads, and should now compare the members' reports with the metadata in the
// configuration. The group must have a life ID, which it gets once all members understand protocol revision 1. A
// member that is later downgraded to revision 0 ignores the metadata.
func (c *Core) reviewDue() bool {
	l := c.leading
	return l != nil && time.Duration(l.round) >= l.reviewAt && c.configuration().Life != 0 &&
		c.revision() != envelope.Revision0
}

// reviewMetadata appends a configuration with new metadata, if the reports have any.
func (c *Core) reviewMetadata() {
	if !c.reviewDue() {
		return
	}
	l, conf := c.leading, c.configuration()
	l.reviewAt = c.now + c.times.report
	reported := false
	for _, p := range l.peers {
		if c.reportOf(p.ID) == nil {
			p.report = nil
		}
		reported = reported || p.report != nil
	}
	if !reported && !c.metadata.HasNews(conf) && conf.Verification.Pending == 0 &&
		!c.verificationDue() && !c.hasSchemaNews() {
		return
	}
	next := conf.Clone()
	if noted := c.noteSchemas(&next); l.review.Revise(&next, c.reviewEvidence()) || noted {
		c.appendConfiguration(next)
	}
}

// reviewEvidence gathers what this leader knows for a review of the members' metadata. Early in its term the leader
// expects a report from every member, because it does not know yet which members are up.
func (c *Core) reviewEvidence() *metadata.Evidence {
	h := &metadata.Evidence{
		Now: c.now, Reports: map[raft.PeerID]*message.Report{},
		Commit: c.box.Commit(), Last: c.tail.Last().Index, ComparisonDue: c.verificationDue(),
		Patience: c.times.catchUp, MaxBytes: metadata.MaxBytes(c.o.MaxEntryBytes),
	}
	add := func(id raft.PeerID) {
		h.Reports[id] = c.reportOf(id)
		if c.understands(id, envelope.Revision1) || c.now-c.leading.since < c.o.ElectionTimeout {
			h.Expected = append(h.Expected, id)
		}
	}
	add(c.o.ID)
	for _, p := range c.leading.peers {
		add(p.ID)
	}
	return h
}

// The group's version, and which commands and new voters it admits. Package metadata raises it.

// WithholdVersions keeps the group's version at least the given number below Options.Version. That keeps a downgrade
// of the member's Host possible while the Host's other groups still wait for their upgrade.
func (c *Core) WithholdVersions(now time.Duration, versions uint32) {
	c.advance(now)
	// Keep reporting a higher version until the leader's copies of the older reports have expired.
	c.metadata.Withhold(versions, now+2*c.times.revision)
}

// versionRises reports whether this leader expects to raise the version once it has new reports.
func (c *Core) versionRises() bool {
	conf := c.configuration()
	holdsBack := func(p raft.Peer) bool {
		f := c.peer(p.ID)
		return !isWitness(p) && (conf.Description(p.ID).Version <= conf.Version ||
			f != nil && f.report != nil && f.report.Allows() <= conf.Version)
	}
	return c.metadata.Allows() > conf.Version && !slices.ContainsFunc(conf.Members(), holdsBack)
}

// admitVersion returns an error if a command needs a higher version than the group has committed.
func (c *Core) admitVersion(needs uint32) error {
	if needs == 0 {
		return nil
	}
	if has := c.tail.ConfigurationAt(c.box.Commit()).Version; has < needs {
		return metadata.ErrVersion(needs, has, c.configuration(), c.o.Links != nil)
	}
	return nil
}

// checkJoinerVersion reports whether a new voter is known to run the group's version. An error
// means that it does not: it would stop as soon as the group depends on it.
func (c *Core) checkJoinerVersion(j *joiner) (known bool, err error) {
	conf := c.configuration()
	if conf.Version == 0 || isWitness(j.peer) {
		return true, nil
	}
	runs, r := conf.Description(j.peer.ID).Version, c.reportOf(j.peer.ID)
	if r != nil {
		runs, j.unreportedAt = r.Version, 0
	}
	if runs >= conf.Version {
		return true, nil
	}
	// A program without a version never sends a report, so wait for a report only for a limited time.
	if r == nil {
		if j.unreportedAt == 0 || !c.peer(j.peer.ID).HasReplied {
			j.unreportedAt = c.now
		}
		if c.now-j.unreportedAt < c.times.joinerReport {
			return false, nil
		}
		return false, fmt.Errorf("%w: the group has version %d, but %s reports none: see that it runs, "+
			"with that version; nothing was changed", raft.ErrVersion, conf.Version, j.peer.ID)
	}
	return false, fmt.Errorf("%w: the group has version %d, but %s runs version %d: upgrade it; "+
		"nothing was changed", raft.ErrVersion, conf.Version, j.peer.ID, runs)
}

// Schemas. A member's schema says which commands its program can decode. The core does not look into it. It records
// the schemas in the configuration, and lets Options.CheckCommand compare each command with them. A member counts
// with the schema that it has last reported, also while it is down. A member that has never reported a schema blocks
// no commands. docs/internals/decisions/0016-notes-in-the-configuration.md has the reasons.

// ownSchema returns the schema that this member wants recorded in conf, or "".
func (c *Core) ownSchema(conf *raft.Configuration) string {
	if conf.Life == 0 || conf.Life == message.PortableLife ||
		!metadata.SchemaFits(c.o.Schema, metadata.MaxBytes(c.o.MaxEntryBytes)) {
		return ""
	}
	return c.o.Schema
}

// schemaNews returns this member's schema if the leader should record it now, or "".
//
// The member reports its schema only after it has applied the entries that were committed when it caught up. If its
// program fails on those entries, its schema must not block the other members' commands. The member also does not
// report to a leader of an earlier release, which would never record a schema. A leader that supports schemas shows
// that by recording its own schema in the first entry of its term.
func (c *Core) schemaNews() string {
	conf := c.configuration()
	own := c.ownSchema(conf)
	if own == "" || own == metadata.SchemaOf(conf, c.o.ID) || c.arriving() || c.needsReplay() {
		return ""
	}
	if c.role != Leader &&
		(c.tail.Last().Term != c.term() || metadata.SchemaOf(conf, c.leader) == "") {
		return ""
	}
	return own
}

// arriving reports whether a member with a schema has yet to apply the entries that were committed when it first
// caught up.
func (c *Core) arriving() bool {
	return c.o.Schema != "" && (c.arrivedAt == 0 || max(c.applied, 1) < c.arrivedAt)
}

// advanceSchemas reports this member's schema once to each leader, without waiting for a heartbeat. On a group's
// first leader, it also ends the wait for those reports.
func (c *Core) advanceSchemas() {
	if c.o.Schema == "" {
		return
	}
	if c.arrivedAt == 0 && c.wasCurrent {
		c.arrivedAt = max(c.box.Commit(), 1)
	}
	switch l := c.leading; {
	case l == nil && !c.toldSchema && c.schemaNews() != "" &&
		c.understands(c.leader, envelope.Revision1):
		c.toldSchema = true
		c.send(c.leader, &message.Report{Schema: c.o.Schema})
	case l != nil && !c.toldSchema && c.schemaNews() != "":
		c.toldSchema, l.reviewAt = true, 0
	case l != nil && l.awaitsSchemas &&
		(c.now-l.since >= c.o.ElectionTimeout || !slices.ContainsFunc(l.peers, c.owesSchema)):
		l.awaitsSchemas = false
		c.takeWaiting()
	}
}

// owesSchema reports whether a peer took part in the bootstrap election, and has not reported its schema yet.
func (c *Core) owesSchema(p *follower) bool {
	conf := c.configuration()
	return conf.Incarnation(p.ID) != 0 && p.schema == "" && metadata.SchemaOf(conf, p.ID) == "" &&
		!conf.IsWitness(p.ID)
}

// openSchemas records this leader's schema in the first entry of its term, so that followers see that the leader
// supports schemas. If the leader already has a recorded schema, openSchemas keeps it, because the leader may not have
// applied its log.
func (c *Core) openSchemas(first *raft.Configuration) {
	if own := c.ownSchema(first); own == "" || metadata.SchemaOf(first, c.o.ID) == "" {
		metadata.SetSchema(first, c.o.ID, own, metadata.MaxBytes(c.o.MaxEntryBytes))
	}
}

// hasSchemaNews reports whether this leader knows of a schema that is not recorded.
func (c *Core) hasSchemaNews() bool {
	return c.schemaNews() != "" ||
		slices.ContainsFunc(c.leading.peers, func(p *follower) bool { return p.schema != "" })
}

// noteSchemas adds the reported schemas to a configuration that is about to be appended, and
// reports whether that has changed it.
func (c *Core) noteSchemas(next *raft.Configuration) (changed bool) {
	maxBytes := metadata.MaxBytes(c.o.MaxEntryBytes)
	if own := c.schemaNews(); own != "" {
		changed = metadata.SetSchema(next, c.o.ID, own, maxBytes)
	}
	for _, p := range c.leading.peers {
		if p.schema == "" {
			continue
		}
		changed = metadata.SetSchema(next, p.ID, p.schema, maxBytes) || changed
		if metadata.SchemaOf(next, p.ID) == p.schema {
			p.schema = ""
		}
	}
	return changed
}

// admitSchemas returns an error if a member is known to be unable to apply a command.
func (c *Core) admitSchemas(kind raft.EntryKind, cmd []byte) error {
	if c.o.CheckCommand == nil || kind == raft.EntryRestore {
		return nil
	}
	if kind == raft.EntrySession {
		s, _ := message.DecodeSession(cmd) // admitKind rejects undecodable data
		cmd = s.Command
	}
	conf := c.configuration()
	if err := c.o.CheckCommand(cmd, c.o.Schema, conf.Version); err != nil {
		return err
	}
	for _, p := range c.peers() {
		if err := c.checkCommand(cmd, p.schema); err != nil {
			return message.CannotApply([]raft.PeerID{p.ID}, err)
		}
	}
	outdated := func(id raft.PeerID) bool {
		p := c.peer(id)
		return id == c.o.ID || p != nil && p.schema != ""
	}
	for _, s := range conf.Schemas {
		if err := c.checkCommand(cmd, s.Data); err != nil {
			if ids := slices.DeleteFunc(slices.Clone(s.Members), outdated); len(ids) > 0 {
				return message.CannotApply(ids, err)
			}
		}
	}
	return nil
}

// checkCommand checks cmd against another member's schema. cmd has already passed this member's schema.
func (c *Core) checkCommand(cmd []byte, schema string) error {
	if schema == "" || schema == c.o.Schema {
		return nil
	}
	return c.o.CheckCommand(cmd, schema, c.configuration().Version)
}

// Comparisons of the members' states: the inputs and the schedule. Package metadata compares.

// Digested reports the digest of this member's state at the index of a pending state comparison.
func (c *Core) Digested(now time.Duration, d message.Digest) {
	c.advance(now)
	c.metadata.Digested(now, d)
}

// VerifyAfter asks for a comparison of the states at a later index than i, which is committed. The
// result appears in the configuration.
func (c *Core) VerifyAfter(now time.Duration, i raft.Index) {
	c.advance(now)
	c.metadata.VerifyAfter(i)
}

// DeferComparisons sets whether this member postpones its requests for a state comparison. It still takes part in
// comparisons that others request.
func (c *Core) DeferComparisons(now time.Duration, waits bool) {
	c.advance(now)
	c.metadata.Defer(waits)
}

// Comparison reports whether this member would ask for a state comparison now, and whether one runs.
func (c *Core) Comparison() (wanted, running bool) {
	conf := c.configuration()
	if c.leader == "" || conf.Life == 0 {
		return false, false
	}
	running = conf.Verification.Pending != 0
	due := c.role == Leader && !running && c.now >= c.scheduledComparison()
	return due || c.metadata.WantsComparison(conf), running
}

// Compared returns the index of the last state comparison whose result is in the log.
func (c *Core) Compared() raft.Index { return c.configuration().Verification.Index }

// scheduledComparison returns when this leader's next periodic state comparison is due.
func (c *Core) scheduledComparison() time.Duration {
	if c.o.VerifyInterval <= 0 {
		return never
	}
	last := c.leading.review.LastComparison(&c.metadata)
	return last + min(c.o.VerifyInterval, never-last)
}

// verificationDue reports whether a periodic state comparison is due, and is not deferred.
func (c *Core) verificationDue() bool {
	return !c.metadata.Deferred() && c.now >= c.scheduledComparison()
}

// Divergence. A member whose state has diverged may have to lead (interim_leader.go). Its log is sound, so it sends
// entries. But it offers no snapshot. The receiver would get the wrong state, and in the next comparison the two wrong
// states would outvote the right one. A peer that needs a snapshot waits for another leader. Some voter can be that
// leader, because a majority has stored what any snapshot covers, and only a minority can be named as diverged.
//
// Snapshots that the member took while it was marked as diverged stay suspect afterwards, so it takes a new one. The
// configuration records the diverged members, so all of this survives a restart.

// noSnapshot is an index that no snapshot covers.
const noSnapshot = raft.Index(math.MaxUint64)

// divergenceCache remembers the result of divergenceEnd for one configuration of one leadership.
type divergenceCache struct {
	term               raft.Term
	configuration, end raft.Index
}

// diverged reports whether a configuration names this member as diverged.
func (c *Core) diverged(conf *raft.Configuration) bool {
	return slices.Contains(conf.Verification.Diverged, c.o.ID)
}

// divergenceEnd returns the index of the configuration that last cleared this leader's diverged mark. It returns 0 if
// the log never marks this leader, and noSnapshot while the mark is still set.
func (c *Core) divergenceEnd() raft.Index {
	conf, known := c.configuration(), &c.divergence
	if known.term != c.term() || known.configuration != conf.Index {
		*known = divergenceCache{term: c.term(), configuration: conf.Index}
		for later := noSnapshot; conf.Index > 0 && known.end == 0; {
			if c.diverged(conf) {
				known.end = later
			}
			later, conf = conf.Index, c.tail.ConfigurationAt(conf.Index-1)
		}
	}
	return known.end
}

// firstToOffer returns the entry that a snapshot must cover before this leader may offer it.
func (c *Core) firstToOffer() raft.Index { return max(c.leading.earlierLifeEnd, c.divergenceEnd()) }

// withdrawOffer ends a follower's install of a snapshot that may have this leader's diverged state.
func (c *Core) withdrawOffer(p *follower) {
	if p.State == replicator.Snapshot && p.Installing.Last.Index < c.divergenceEnd() {
		p.Retreat(p.Next)
	}
}

// withholdsSnapshot reports whether a peer needs a snapshot, and this leader has none to offer.
func (c *Core) withholdsSnapshot(p *follower) bool {
	return p.Next < c.firstToSend() && c.diverged(c.configuration())
}
