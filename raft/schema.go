package raft

import "slices"

// Schema describes the commands that the program of some members can decode. Members whose state machine is from
// package typed publish their schema, and the leader rejects a command that one of them could not apply.
type Schema struct {
	Members []PeerID
	// Data is an encoded description of the commands, which only package typed interprets. Programs with the same
	// commands and types have the same Data.
	Data string
}

func cloneSchemas(list []Schema) []Schema {
	list = slices.Clone(list)
	for i := range list {
		list[i].Members = slices.Clone(list[i].Members)
	}
	return list
}
