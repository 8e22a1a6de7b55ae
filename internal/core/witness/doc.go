// Package witness decides which entries a witness may discard, and relays entries to the voters for which it keeps them.
//
// A witness is a voter that stores the log, but has no state machine. It can't send a snapshot, so it must keep each entry
// until every majority includes a full voter that has stored the entry. The entry is then droppable. A [Keeper] owns the
// index of the last droppable entry, which never falls. It learns that index in three
// ways:
//
//   - The leader computes it with [StoredInEveryMajority], and sends it in each heartbeat.
//   - If the leader's index stops rising, the witness asks the full voters itself, and relays the committed entries that
//     they lack. The file relay.go explains why that is safe.
//   - After a restart, a [Checkpoint] has the index from before.
//
// A Keeper reaches its member only through [Member], which each call gets as an argument. The core's witness.go has the
// rules that involve roles and changes of members, and its witness_relay.go receives the relayed entries.
package witness
