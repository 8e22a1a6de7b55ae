// Package retention decides how much of its past a member keeps on disk, and when deleted data must be gone.
//
// # The problem
//
// Raft replicates an operator's mistake like any other command. To undo the mistake, the command "inspect" needs a state from
// before it, and all entries from that state up to the wanted moment. Compaction discards both. So a member keeps two kinds of
// data that the protocol no longer needs:
//
//   - The archive has the segments that compaction has removed from the live log. The groups of a Host share one log, and so
//     one archive.
//   - The earlier states are hard links to the former files of a state on disk. Such a state's snapshots have only metadata
//     (raft.SnapshotMeta.Mark), whereas a state in memory has full snapshots to go back to.
//
// But that data must not fill the disk, and it contains values that the application has deleted, and may be obliged to erase.
//
// # The rule
//
// A member keeps its past within three limits, and gives up the oldest data first:
//
//   - Room. Enough of the disk stays free for a restore ([Disk.MinFree]).
//   - Size. The archive has a limit of bytes ([ArchiveLimiter]), and there are at most as many earlier states as the snapshot
//     policy keeps snapshots ([EarlierStates]).
//   - Age. If Options.ArchiveAge is positive, deleted data leaves all files within that [Lifetime]. A negative value means no
//     archive, and a lifetime of a day. With zero, only the archive has a limit of age.
//
// [Settings] decide whether segments enter the archive at all. [WayBack] computes how far back the kept data reaches.
//
// # Why it holds
//
// A deleted value passes through several files: the live log and then the archive, a snapshot, or the state on disk and then
// an earlier state. Each stage gets a share of the lifetime, and the shares on each path add up to less than the whole. A quiet
// group would never reach the next stage by itself, so periodic checks force it there (expiry.go). They go by stored
// timestamps, so that restarts don't postpone them.
//
// A mistake that deletes most of the state must not evict the data that can undo it. So the archive's size and the distance
// between earlier states follow the state's peak size, not its present size.
//
// No decision removes data that Raft needs. The protocol reads neither the archive nor the earlier states. The live log loses
// only applied entries, by an ordinary compaction, and a snapshot expires only once the live log begins after a newer one.
//
// # Use
//
// The package has no clock, lock or I/O. Package replica gathers the facts, serializes the calls on each value, and carries out
// the decisions. A fact that is costly to gather is passed as a function, which is called only if the decision depends on it.
// Package logarchive picks the files to evict, given the limits from here. docs/internals/decisions/0034-the-log-is-archived.md
// has the design of the whole.
package retention
