// Package logmanager stores the Raft log. Most programs need nothing of it, because a member opens
// the default store, [Segments], in its directory. To keep the log elsewhere, pass a [Store] as
// node.Options.Store: one from [OpenDir] or [OpenMemory], that of logmanager/boltlog, or your own.
// The rest is the machinery of this module.
//
// [Tail] is the log of one group in memory, as the protocol sees it. It collects changes into a
// [Write], which a store carries out, and knows which of them are durable.
//
// [Segments] keeps the logs and hard states of all groups in one ordered stream of batches, in
// files of fixed size. Space is allocated beforehand, and filled with zeros or taken from an old
// segment. So a write is an overwrite, which changes nothing in the structures of the file system.
// [Shared] is the same log for the thousands of groups of a Host, in another dialect of the format.
// All that differs is in dialect.go. docs/internals/FORMAT.md describes the files.
package logmanager
