// Package message defines what the members of a group send each other: the bodies of a [raft.Message], the steps of a
// membership change, and the chunks in which a backup is sent through the log.
package message
