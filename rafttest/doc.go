// Package rafttest tests your state machine in a group of real members that crash, lose power and
// are cut off from each other. Time is virtual, so that an hour passes in a few seconds. To let
// something expire, call [time.Sleep] in the test.
//
//	func TestCounter(t *testing.T) {
//		synctest.Test(t, func(t *testing.T) {
//			g := rafttest.New(t, 3, func() fsm.StateMachine { return &counter{} })
//			g.Apply([]byte("add one"))
//			g.Crash(g.Leader())
//			g.Apply([]byte("add one"))
//			g.Chaos(0, time.Minute)
//		})
//	}
//
// [Group.SameState], which [Group.Chaos] ends with, finds the usual mistakes of state machines, and
// says what to do about each: a result or a snapshot that depends on the clock, on the time zone,
// on random numbers or on the order of a map, a field that is missing in the snapshot, a Restore
// that keeps old state, a digest that differs between equal states, a typed query that writes.
// It also finds an Apply that changes an entry's data or an earlier result, or that waits for the node, and a Save that
// adds a file under a name which a member refuses.
//
// An application of package typed is tested as it is, and messages show its commands and results:
//
//	g := rafttest.New(t, 3, app.NewMachine)
//	job, err := enqueue.Do(ctx, g.Node("n1"), "payload")
//	g.Chaos(0, time.Minute)
//
// A lost change to a value of a typed.Map fails the test. Other likely bugs that have the same effect on all members are reported
// in the test's log. [WithStrictChecks] makes them fail the test.
//
// [Schema] fails for an edit of such an application that would break a rolling upgrade, a rollback
// or old snapshots.
//
// [NewDurable] tests a state machine that keeps its state in a database.
//
// [Simulate] runs the state machine in the simulator of the library, with many seeds and more kinds
// of faults, and checks its results with a model.
//
// Only the goroutine of the test may call the methods of a [Group]. As always in a bubble of
// [testing/synctest], don't hold a mutex while you wait for something: time stands still as long as
// a goroutine waits for a mutex. If a state machine waits like that for five seconds of real time,
// for instance because it has forgotten to unlock the mutex, rafttest prints the line. It also ends the
// test binary with a panic, unless a goroutine outside the test could still unlock the mutex.
// A Saver may hold a lock or a read transaction until its Release, but must not sleep meanwhile.
// Neither may an Apply sleep both before and after it takes that lock. A typed command must not sleep either,
// because the state is locked while it runs.
//
// After the test function has returned, rafttest replays the log once more. So a goroutine, a ticker or a mock that
// commands or snapshots need must outlast the test's defer calls and t.Context. End it in the state machine's
// Close method, or in a t.Cleanup that you register before [New].
//
// # What rafttest misses
//
// [Group.SameState] says when its replays are skipped. [Simulate] does not vary the time zone.
// The replays compare every result, but the states only at eight points of the log and at its end. So in a long test,
// they can miss a wrong value that is overwritten before any command returns it.
//
// A Restore or a typed.Rebuild that expires data by the wall clock can be missed, because no snapshot is restored after
// the test. In Restore, use Meta().Time. If Apply sleeps for a random time, the Saver writes during that sleep, so a Save
// that reads what later commands change can go unnoticed. [NewDurable] finds a date from the database by looking for
// today's date in the state and the results, and can miss other uses of a C library's clock.
//
// A lost change to a copy of a typed.Map's value is not reported in these cases:
//
//   - The command only assigns to its own copy of a struct.
//   - The command returns an error, deletes the key, or stores the copy elsewhere.
//   - The change shows in the command's result, and follows a Set of that key.
//   - The change shows in the result, and only clears fields, or drops or reorders elements.
//
// Any other change that you make only for the result looks exactly like a forgotten Set, so make it in a clone of the value.
// With typed.NoRollback and a state of megabytes, only the first commands that return an error are checked for changes
// that they leave behind.
package rafttest
