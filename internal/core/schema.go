package core

import (
	"slices"

	"github.com/jraft-go/jraft/internal/core/metadata"
	"github.com/jraft-go/jraft/internal/envelope"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// A member's schema says which commands its program can decode. The core does not look into it. It
// notes the schemas in the configuration, and lets Options.CheckCommand compare each command with
// them. A member counts with the schema that it has last reported, also while it is down. One that
// has never reported a schema holds nothing back.
// docs/internals/decisions/0016-notes-in-the-configuration.md has the reasons.

// ownSchema returns the schema that this member makes known in a configuration; empty: none.
func (c *Core) ownSchema(conf *raft.Configuration) string {
	if conf.Life == 0 || conf.Life == message.PortableLife ||
		!metadata.SchemaFits(c.o.Schema, metadata.MaxBytes(c.o.MaxEntryBytes)) {
		return ""
	}
	return c.o.Schema
}

// schemaNews returns this member's schema if its leader should note that now; else it is empty.
//
// A member first applies what was committed when it came. If its program fails on that, it must not
// hold back the commands of the others. And a leader of an earlier release would never note a
// schema: one that does has its own in the first entry of its term.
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
	return conf.Incarnation(p.ID) != 0 && p.schema == "" && metadata.SchemaOf(conf, p.ID) == ""
}

// openSchemas says in the first entry of a term whether this leader notes schemas. It replaces none
// of its own yet, because it may not have applied its log.
func (c *Core) openSchemas(first *raft.Configuration) {
	if own := c.ownSchema(first); own == "" || metadata.SchemaOf(first, c.o.ID) == "" {
		metadata.SetSchema(first, c.o.ID, own, metadata.MaxBytes(c.o.MaxEntryBytes))
	}
}

// hasSchemaNews reports whether this leader knows of a schema that is not noted.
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
