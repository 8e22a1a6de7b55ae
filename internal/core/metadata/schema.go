package metadata

import (
	"slices"

	"github.com/jraft-go/jraft/raft"
)

// This file records in a configuration which commands each member's program can decode: its schema.
//
// A configuration stores each distinct schema once, ordered from the oldest program to the newest. A schema that is
// recorded later normally counts as newer. A member's first report is an exception, because it does not show that the
// program was upgraded. So in a new group the majority's schema comes first, even if the first leader runs a newer
// program.

// SchemaOf returns the schema that conf records for a member, or "".
func SchemaOf(conf *raft.Configuration, id raft.PeerID) string {
	for _, s := range conf.Schemas {
		if slices.Contains(s.Members, id) {
			return s.Data
		}
	}
	return ""
}

// SchemaFits reports whether a schema is small enough to be recorded; see [MaxBytes]. Three schemas of the maximum
// size fit beside the descriptions.
func SchemaFits(schema string, maxBytes int) bool { return len(schema) <= maxBytes/10 }

// SetSchema replaces the schema of a member, and reports whether that has changed the
// configuration. If the schema is empty, or there is no room for it, the member has none.
func SetSchema(next *raft.Configuration, id raft.PeerID, schema string, maxBytes int) bool {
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
