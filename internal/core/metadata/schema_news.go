package metadata

import (
	"slices"

	"github.com/jraft-go/jraft/internal/core/raftlog"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// This file rejects commands that some member could not decode. Each member reports a schema, an opaque
// description of the commands that its program understands. The configuration stores the schemas, and
// Settings.CheckCommand checks each command against them. A member's last schema still applies while the member is down.
// A member that has never reported one blocks no commands.

// ownSchema returns this member's schema, in the best form that can get into conf. It returns "" if there is no such form.
func (v *View) ownSchema(conf *raft.Configuration) string {
	switch o := v.Settings; {
	case conf.Life == 0 || conf.Life == message.PortableLife:
		return ""
	case SchemaFits(o.Schema, v.MaxBytes):
		return o.Schema
	case SchemaFits(o.ShortSchema, v.MaxBytes):
		return o.ShortSchema
	}
	return ""
}

// schemaNews returns this member's schema if the leader should record it now, or "".
//
// A recorded schema restricts the whole group's commands, so the member first proves that its program works by applying
// the log. A follower also waits for the leader's schema, as proof that the leader supports schemas.
//
// A member that lacks its state does not wait until it has applied the log. Its former schema could keep the leader from
// saving the snapshot that the member needs.
func (v *View) schemaNews() string {
	conf := v.Log.Configuration()
	own := v.ownSchema(conf)
	if own == "" || own == SchemaOf(conf, v.id()) {
		return ""
	}
	unproven := (v.State.IsArriving(v.Log, v.Settings) || v.Log.NeedsReplay()) && !v.Log.LacksState()
	if unproven || v.State.ProgramConflict(v.Log, v.Settings) != nil {
		return ""
	}
	if !v.leads() && (v.Log.Last().Term != v.Log.Term() || SchemaOf(conf, v.Leader) == "") {
		return ""
	}
	return own
}

// IsArriving reports whether this member has a schema, and is still catching up and applying the log after startup. Meanwhile it
// withholds the schema, which limits the commands that the group accepts, in case its program is broken.
func (s *State) IsArriving(log *raftlog.Log, o *Settings) bool {
	return o.Schema != "" && !s.HasArrived(log)
}

// HasArrived reports whether this member has applied all entries that were committed when it first caught up after startup.
func (s *State) HasArrived(log *raftlog.Log) bool {
	return s.arrivedAt != 0 && max(log.Applied(), 1) >= s.arrivedAt
}

// NoteArrival records the commit index for [State.HasArrived], once this member has caught up.
func (s *State) NoteArrival(log *raftlog.Log, wasCurrent bool) {
	if s.arrivedAt == 0 && wasCurrent {
		s.arrivedAt = max(log.Commit(), 1)
	}
}

// AdvanceSchemas promptly sends each new leader this member's schema, which must be set.
//
// A group's first leader holds back commands until it has the voters' schemas. AdvanceSchemas ends that wait, after an
// election timeout at the latest, and then returns true.
func (v *View) AdvanceSchemas() (releasesCommands bool) {
	v.State.NoteArrival(v.Log, v.WasCurrent)
	hasNews := !v.Reporting.hasSentSchema && v.schemaNews() != ""
	switch {
	case hasNews && v.leads():
		v.Reporting.hasSentSchema, v.Review.dueAt = true, 0
	case hasNews && v.Member.HasHeard(v.Leader):
		v.Reporting.hasSentSchema = true
		v.Member.Send(v.Leader, &message.Report{Schema: v.schemaNews()})
	case v.leads() && v.Review.awaitsSchemas && (!v.IsNew || !v.anyFollower(v.owesSchema)):
		v.Review.awaitsSchemas = false
		return true
	}
	return false
}

// owesSchema reports whether a follower voted in the group's first election, and has yet to report its schema.
func (v *View) owesSchema(id raft.PeerID, p *Peer) bool {
	conf := v.Log.Configuration()
	return conf.Incarnation(id) != 0 && p.schema == "" && SchemaOf(conf, id) == "" && !conf.IsWitness(id)
}

// OpenSchemas adds the leader's schema to the first entry of its term. That tells followers that it supports schemas. An
// existing schema is not replaced yet, because a new program must first apply the log successfully.
func (v *View) OpenSchemas(first *raft.Configuration) {
	if own := v.ownSchema(first); own == "" || SchemaOf(first, v.id()) == "" {
		setSchema(first, v.id(), own, v.MaxBytes)
	}
}

// AwaitSchemas makes a new group's leader hold back commands. It runs once the first entry of the term is appended.
func (v *View) AwaitSchemas(first *raft.Configuration) {
	v.Review.awaitsSchemas = v.ownSchema(first) != "" && v.Log.TentativeFrom() != 0
}

// hasSchemaNews reports whether any member has a new schema that this leader has yet to add to the configuration.
func (v *View) hasSchemaNews() bool {
	return v.schemaNews() != "" || v.anyFollower(func(_ raft.PeerID, p *Peer) bool { return p.schema != "" })
}

// NoteSchemas records the members' new schemas in the next configuration, and reports whether anything changed.
func (v *View) NoteSchemas(next *raft.Configuration) (changed bool) {
	if own := v.schemaNews(); own != "" {
		changed = setSchema(next, v.id(), own, v.MaxBytes)
	}
	for id, p := range v.followers {
		if p.schema == "" {
			continue
		}
		changed = setSchema(next, id, p.schema, v.MaxBytes) || changed
		if SchemaOf(next, id) == p.schema {
			p.schema = ""
		}
	}
	return changed
}

// AdmitSchemas returns an error if a member is known to be unable to apply a command.
func (v *View) AdmitSchemas(kind raft.EntryKind, cmd []byte) error {
	o := v.Settings
	if o.CheckCommand == nil || kind == raft.EntryRestore {
		return nil
	}
	if kind == raft.EntrySession {
		// The error can be ignored here, because the leader rejects a session's command that can't be decoded.
		s, _ := message.DecodeSession(cmd)
		cmd = s.Command
	}
	conf := v.Log.Configuration()
	if err := o.CheckCommand(cmd, o.Schema, conf.Version); err != nil {
		return err
	}
	for id, p := range v.followers {
		if err := v.checkCommand(cmd, p.schema); err != nil {
			return message.CannotApply([]raft.PeerID{id}, err)
		}
	}
	outdated := func(id raft.PeerID) bool {
		p := v.follower(id)
		return id == v.id() || (p != nil && p.schema != "")
	}
	for _, s := range conf.Schemas {
		if err := v.checkCommand(cmd, s.Data); err != nil {
			if ids := slices.DeleteFunc(slices.Clone(s.Members), outdated); len(ids) > 0 {
				return message.CannotApply(ids, err)
			}
		}
	}
	return nil
}

// checkCommand checks that a member with the given schema can decode cmd. The local schema was checked earlier.
func (v *View) checkCommand(cmd []byte, schema string) error {
	if schema == "" || schema == v.Settings.Schema {
		return nil
	}
	return v.Settings.CheckCommand(cmd, schema, v.Log.Configuration().Version)
}
