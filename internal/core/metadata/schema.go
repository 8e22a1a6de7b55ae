package metadata

import (
	"slices"

	"github.com/jraft-go/jraft/raft"
)

// This file records each member's schema in the configuration. A schema says which commands the member's program can
// decode.
//
// Each distinct schema is stored once, in a list ordered from the oldest program to the newest. The order is inferred:
// a member that changes to a new schema is assumed to have been upgraded, so that schema goes last. In a new group no
// member has changed its schema yet, so the majority's schema goes first.

// SchemaOf returns the schema that conf records for a member, or "".
func SchemaOf(conf *raft.Configuration, id raft.PeerID) string {
	for _, s := range conf.Schemas {
		if slices.Contains(s.Members, id) {
			return s.Data
		}
	}
	return ""
}

// SchemaFits reports whether a schema is small enough to be stored in a configuration of at most maxBytes; see
// [MaxBytes]. A schema may use a tenth of that size, so that three different schemas fit beside the other metadata.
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
