// Package calls has the commands and reads that wait for a member. They reach the event loop only through a [Replica].
//
// A [Proposer] owns the limits on pending commands, the throttle, the window of SubmitWait, and the callbacks of refused commands.
// It takes a command from its caller to the event loop, and retries it; begin at [Proposer.Apply]. A [Reader] owns the
// count of pending reads, and waits until the state is fresh enough. A [Tracer] reports the calls of both that were slow.
// A [Session] numbers the commands of a client session, and keeps those of its pipeline until they have an outcome.
//
// Most of the code runs in the goroutines of the callers. The exceptions are these:
//
//   - The event loop calls [Waiter.Proposal], [Waiter.Refused], [Proposer.CommandCost] and the functions whose names begin with Note,
//     except for [Proposer.NoteStopping]. None of them may block.
//   - The applier calls [Waiter.Applied], which runs the callback of an applied command.
//   - The callbacks of refused commands run in one goroutine, which exists only while there are any.
package calls
