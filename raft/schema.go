package raft

import "slices"

// Schema describes the commands that the program of some members can decode. Members whose state machine is from
// package typed publish their schema, and the leader rejects a command that one of them could not apply.
type Schema struct {
	Members []PeerID
	Data    string // interpreted by package typed; equal for programs with equal commands and types
}

func cloneSchemas(list []Schema) []Schema {
	list = slices.Clone(list)
	for i := range list {
		list[i].Members = slices.Clone(list[i].Members)
	}
	return list
}
