// Package typed replicates a Go type. The state is a struct, and commands and queries are its methods, with ordinary Go
// values as arguments and results. The package does the rest: encoding, locking, snapshots, state digests, checking
// backups, rejecting new commands until all members are upgraded, and deduplicating retries.
//
//	type Queue struct{ Jobs typed.Map[uint64, Job] }
//
//	func (q *Queue) Enqueue(e raft.Entry, payload string) (Job, error) { ... }
//	func (q *Queue) List(f Filter) ([]Job, error)                      { ... }
//
//	var (
//		app     = typed.New[Queue]()
//		enqueue = typed.Command(app, "enqueue", (*Queue).Enqueue)
//		list    = typed.Query(app, "list", (*Queue).List)
//	)
//
// Give the app to service.Run, or for many groups to service.RunCluster;
// https://github.com/jraft-go/jraft/blob/main/docs/service/TUTORIAL.md shows
// how. Then call any member:
//
//	job, err := enqueue.Do(ctx, n, "payload", typed.Key(idempotencyKey))
//	jobs, err := list.Do(ctx, n, Filter{})
//
// Test with rafttest.New(t, 3, app.NewMachine). A program that starts its member itself gives
// [App.NewMachine] and [App.Version] to node.Start.
//
// # Names by task
//
//   - Declare the application: [New], with the options [Errors], [Isolated] and [NoRollback]; then [Command],
//     [Query] and [TimedQuery].
//   - Keep the state: [Map], and [Index] with the options [Unique] and [Where]. Read both by a [Range], which [Equal],
//     [Prefix] and [Leading] make, or one [Page] at a time. [Rebuild] derives fields that are not stored, and [Codec]
//     replaces the encoding.
//   - Call: [CommandOf.Do], [QueryOf.Do] and [QueryOf.Watch] on a [Target]. [IndexTo] returns the index of a write, and
//     [ExpectTerm] ties a write to one leader. A method's own error matches [ErrRefused], and a duplicate in a unique
//     index [ErrDuplicate].
//   - Retry safely: [Key] and [ExpiringKey], within [KeyLimits]. The tag `codec:",random"` marks a field of the argument
//     that may differ between attempts.
//   - Act on time and cause effects: [Alarm] is a replicated timer. A [Feed] publishes the events in a [Log], to readers
//     with [FeedOf.Follow], and to a receiver with [FeedOf.Deliver] or [FeedOf.DeliverWhole]. [Background] runs a
//     function beside each member. [Release] lets a group that was restored on hold begin to act.
//   - Upgrade: [Since] adds a command, and [Fallback] or [Replaces] lets it take the place of an old one.
//
// # What can be stored
//
// The state, arguments and results may consist of booleans, numbers, strings, [time.Time], slices,
// arrays, maps, structs, pointers, and types with the methods MarshalBinary and UnmarshalBinary.
// Nil and empty stay different. A time keeps its instant, and comes back in UTC. [New], [Command]
// and [Query] panic for a type that would not survive, such as one with an unexported field or an
// interface, and say what to do.
//
// Keep a collection in a [Map]: it is ordered, a failed command is rolled back cheaply, and its snapshots don't block
// commands. To find its values by their fields, or to keep a field unique, declare an [Index]. If the Maps may outgrow the
// memory, set node.Options.State, which keeps them on disk.
//
// A field is stored under its name, or under that of its tag `codec:"Name"`. With `codec:"-"` it is
// not stored, and [Rebuild] can derive it. Tags for JSON have no effect.
//
// Two pointers to one value come back as two values, and so do maps and slices that share memory.
// So New refuses a state with a pointer to a struct type that the state also holds elsewhere,
// unless the field is tagged `codec:",unshared"`. If a value shares memory all the same, node.Node.Health has a warning
// that names the field. A command that leaves a time in a zone outside a Map is refused like one that panics.
// https://github.com/jraft-go/jraft/blob/main/docs/service/TYPED_STATE.md has
// the details.
//
// # Changing a released application
//
// Fields may be added and reordered. A zero field is not encoded, so a new field does not affect members on the earlier
// release until it is set. Set it only in new commands, and give those the option [Since]. Don't remove old commands or
// change their behavior, because existing logs contain them. A member that encounters an unknown command or field stops
// with [raft.ErrFormat], and continues once it is upgraded. https://github.com/jraft-go/jraft/blob/main/docs/service/CHANGE_YOUR_PROGRAM.md has
// all the rules.
package typed
