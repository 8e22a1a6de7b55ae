// Package logmanager stores the Raft log. Most programs don't need to import it, because a member opens the default
// store, [Segments], in its data directory. To keep the log elsewhere, pass a [Store] as node.Options.Store: the
// result of [OpenDir] or [OpenMemory], a store from logmanager/boltlog, or your own. The rest of the package serves
// other packages of this module.
//
// Each member has one [LogManager]. [LogManager.Append] adds a write's entry to the log in memory, and [LogManager.TakeWrite]
// collects the changes into a [Write]. internal/engine/writer.go has the store sync it, and [LogManager.Written] then records
// which entries are durable. Package replicator comes next, and sends the entry to the followers while the store is still writing it.
//
// [Segments] keeps the logs and hard states of all groups in one ordered stream of batches, in files of fixed size.
// Each file is preallocated, and is either filled with zeros or recycled from an old segment. An append therefore
// overwrites existing blocks, and changes no file system metadata. [Shared] is the same log for the thousands of
// groups of a Host, in another version of the format. All differences are in dialect.go.
// https://github.com/jraft-go/jraft/blob/main/docs/internals/FORMAT.md
// describes the files.
package logmanager
