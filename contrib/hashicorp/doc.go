//go:build go1.27

// Package raft runs programs that were written for github.com/hashicorp/raft on jraft. Either
// change the import, and keep the rest:
//
//	import "github.com/jraft-go/jraft/contrib/hashicorp/raft"
//
// or edit no source at all: two replace lines in go.mod put this module in the place of
// hashicorp/raft, also for the add-ons that the program uses.
//
// The log, the vote and the snapshots stay in the program's own stores, in the format of hashicorp/raft. So a restart
// is enough to switch a member to this library, or back. The two libraries don't talk to each other: while a group is
// being switched, the side with a majority of the voters serves.
//
// [Raft.Node] returns the underlying member, which adds commands on followers, linearizable reads, and the web page
// and API of package admin.
//
// https://github.com/jraft-go/jraft/blob/main/docs/migrate/FROM_HASHICORP.md has the steps, and lists what behaves differently.
package raft
