package typed

// Isolated is an option of [New] that declares that commands and queries touch nothing but their
// state and their arguments. They change no other variable, do no I/O, and don't pass the state to another goroutine. The
// library may then run them side by side, on copies of the state whose cost does not grow with a [Map] or a [Log]:
//
//   - A query sees one state from its start to its end, and commands go on beside it. If its context ends, the query ends
//     at its next access to a Map, by a panic that the library recovers.
//   - While the disk of node.Options.State is slow, waiting commands first run on throwaway copies, so that their reads
//     overlap. Such a run lacks the changes of the commands just before it. Its result and any panic are ignored.
//
// A running query keeps alive what commands have replaced since it began. If 16 such states of a member are over a second
// old, a further query that takes that long fails with raft.ErrBusy. A watch that has yielded a result tries again.
//
// The option stores and sends nothing, so a rolling restart may add or remove it. It excludes [NoRollback]. To
// check the declaration, run tests of package rafttest with the race detector.
func Isolated() Option {
	return Option{"Isolated", []usage{forNew}, func(o *options) error {
		o.isolated = true
		return nil
	}}
}
