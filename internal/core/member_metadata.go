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

// report sends the leader this member's metadata, if the configuration lacks some of it. It follows
// the answer to a heartbeat. Reads may cause many heartbeats, so reports have their own pace.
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

// reportOf returns what this leader or a peer has said lately; nil: nothing. An older report does
// not count, because its sender may have been restarted with another program.
func (c *Core) reportOf(id raft.PeerID) *message.Report {
	if id == c.o.ID {
		return c.metadata.Report(c.leading.round)
	}
	if s := c.peerRevision(id); s != nil && s.understands == envelope.Revision0 {
		return &message.Report{} // such a member has no version and no labels
	}
	p := c.peer(id)
	if p == nil || p.report == nil || c.now-time.Duration(p.report.Round) > c.times.revision {
		return nil
	}
	return p.report
}

// reviewDue reports whether this member leads, and it is time to compare the reports with the
// metadata in the configuration. That needs a group with a life, which it gets once all its members
// have understood revision 1. A member that goes back to revision 0 after that ignores the
// metadata.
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

// reviewEvidence gathers what this leader knows for a review. Early in its term it expects a report
// from every member, because it has not heard yet which ones are there.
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

// WithholdVersions keeps the group's version that far below Options.Version. The member's Host may
// have to go back to an earlier program, because other groups of it wait for their upgrade.
func (c *Core) WithholdVersions(now time.Duration, versions uint32) {
	c.advance(now)
	c.metadata.Withhold(versions, now+2*c.times.revision) // the leader's older reports expire by then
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

// admitVersion returns why a command that needs a version can't be taken; nil: it can.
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
	if r == nil { // a program without a version reports nothing, so silence has to be timed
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

// Schemas. A member's schema says which commands its program can decode. The core does not look
// into it. It records the schemas in the configuration, and lets Options.CheckCommand compare each
// command with them. A member counts with the schema that it has last reported, also while it is
// down. One that has never reported a schema holds nothing back.
// docs/internals/decisions/0016-notes-in-the-configuration.md has the reasons.

// ownSchema returns the schema that this member makes known in a configuration; empty: none.
func (c *Core) ownSchema(conf *raft.Configuration) string {
	if conf.Life == 0 || conf.Life == message.PortableLife ||
		!metadata.SchemaFits(c.o.Schema, metadata.MaxBytes(c.o.MaxEntryBytes)) {
		return ""
	}
	return c.o.Schema
}

// schemaNews returns this member's schema if its leader should record it now; else it is empty.
//
// A member first applies what was committed when it came. If its program fails on that, it must not
// hold back the commands of the others. And a leader of an earlier release would never record a
// schema: a leader that does has its own in the first entry of its term.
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

// arriving reports whether a member with a schema has yet to apply what was committed when it came.
func (c *Core) arriving() bool {
	return c.o.Schema != "" && (c.arrivedAt == 0 || max(c.applied, 1) < c.arrivedAt)
}

// advanceSchemas lets a member make its schema known without waiting for a heartbeat, once for each
// leader, and ends the wait of a first leader for those reports.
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

// owesSchema reports whether a peer has just agreed to found the group, and has no schema yet.
func (c *Core) owesSchema(p *follower) bool {
	conf := c.configuration()
	return conf.Incarnation(p.ID) != 0 && p.schema == "" && metadata.SchemaOf(conf, p.ID) == "" &&
		!conf.IsWitness(p.ID)
}

// openSchemas shows in the first entry of a term whether this leader records schemas, by having one
// for itself. It does not yet replace a schema that it had before, because it may not have applied
// its log.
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

// admitSchemas returns why a member could not apply a command; nil: all can, as far as is known.
func (c *Core) admitSchemas(kind raft.EntryKind, cmd []byte) error {
	if c.o.CheckCommand == nil || kind == raft.EntryRestore {
		return nil
	}
	if kind == raft.EntrySession {
		s, _ := message.DecodeSession(cmd) // admitKind refuses what can't be decoded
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

// checkCommand checks a command that this member's own schema has passed.
func (c *Core) checkCommand(cmd []byte, schema string) error {
	if schema == "" || schema == c.o.Schema {
		return nil
	}
	return c.o.CheckCommand(cmd, schema, c.configuration().Version)
}

// Comparisons of the members' states: the inputs and the schedule. Package metadata compares.

// Digested reports the digest of this member's state, for a pending comparison that it has applied.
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

// DeferComparisons keeps this member from asking for a comparison, or lets it again. It still takes
// part in those that others ask for.
func (c *Core) DeferComparisons(now time.Duration, waits bool) {
	c.advance(now)
	c.metadata.Defer(waits)
}

// Comparison reports whether this member would ask for a comparison now, and whether one runs.
func (c *Core) Comparison() (wanted, running bool) {
	conf := c.configuration()
	if c.leader == "" || conf.Life == 0 {
		return false, false
	}
	running = conf.Verification.Pending != 0
	due := c.role == Leader && !running && c.now >= c.scheduledComparison()
	return due || c.metadata.WantsComparison(conf), running
}

// Compared returns the index of the last comparison whose result is in the log.
func (c *Core) Compared() raft.Index { return c.configuration().Verification.Index }

// scheduledComparison returns when this leader's schedule calls for a comparison.
func (c *Core) scheduledComparison() time.Duration {
	if c.o.VerifyInterval <= 0 {
		return never
	}
	last := c.leading.review.LastComparison(&c.metadata)
	return last + min(c.o.VerifyInterval, never-last)
}

// verificationDue reports whether the schedule calls for a comparison now, and this member may ask
// for one.
func (c *Core) verificationDue() bool {
	return !c.metadata.Deferred() && c.now >= c.scheduledComparison()
}

// Divergence. A member whose state has diverged may have to lead (stand_in.go). Its log is sound,
// so it sends entries. But it offers no snapshot: the receiver would get the wrong state, and the
// two would outvote the member that is right. A peer that needs one waits for another leader. There
// is a voter that could be that leader, because a majority has stored what any snapshot covers, and
// only a minority can be named as diverged.
//
// The snapshots that it took while it was named as diverged stay suspect afterwards, so it takes
// another. The configuration names the diverged members, so all of this holds after a restart.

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

// divergenceEnd returns the index of the configuration that has last cleared this leader after it
// was named as diverged. It is 0 if the log never names it, and noSnapshot while it is still named.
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
