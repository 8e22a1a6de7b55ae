package metadata

import (
	"slices"

	"github.com/jraft-go/jraft/raft"
)

// This file records in the configuration which commands each member can decode: the member's schema.
//
// Distinct schemas are listed oldest first, as far as their age can be guessed. In a new group, the majority's schema
// counts as the oldest. A schema that appears later is assumed to be an upgrade, and goes last. A member's first report
// is an exception, because it does not show an upgrade: its schema moves ahead of schemas that fewer members have.

// SchemaOf returns the schema that conf records for a member, or "".
func SchemaOf(conf *raft.Configuration, id raft.PeerID) string {
	for _, s := range conf.Schemas {
		if slices.Contains(s.Members, id) {
			return s.Data
		}
	}
	return ""
}

// SchemaFits reports whether a schema takes at most 4/15 of the configuration's size limit; see [MaxBytes]. That
// leaves room for the schemas of three releases, and for other metadata.
func SchemaFits(schema string, maxBytes int) bool { return len(schema) <= maxBytes*4/15 }

// setSchema replaces the schema of a member, and reports whether that has changed the
// configuration. If the schema is empty, or there is no room for it, the member has none.
func setSchema(next *raft.Configuration, id raft.PeerID, schema string, maxBytes int) bool {
	old := SchemaOf(next, id)
	if _, member := next.Peer(id); !member || old == schema {
		return false
	}
	dropSchema(next, id)
	if schema == "" {
		return true
	}
	i := slices.IndexFunc(next.Schemas, func(s raft.Schema) bool { return s.Data == schema })
	if i < 0 {
		i, next.Schemas = len(next.Schemas), append(next.Schemas, raft.Schema{Data: schema})
	}
	next.Schemas[i].Members = append(next.Schemas[i].Members, id)
	if len(raft.EncodeConfiguration(*next)) > maxBytes/6*5 {
		dropSchema(next, id)
		return old != ""
	}
	list := next.Schemas
	for ; old == "" && i > 0 && len(list[i].Members) > len(list[i-1].Members); i-- {
		list[i-1], list[i] = list[i], list[i-1]
	}
	return true
}

func dropSchema(conf *raft.Configuration, id raft.PeerID) {
	for i := range conf.Schemas {
		s := &conf.Schemas[i]
		s.Members = slices.DeleteFunc(s.Members, func(other raft.PeerID) bool { return other == id })
	}
	unused := func(s raft.Schema) bool { return len(s.Members) == 0 }
	conf.Schemas = slices.DeleteFunc(conf.Schemas, unused)
}
