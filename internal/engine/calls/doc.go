// Package calls runs in the goroutines of a member's callers. A [Proposer] takes a command from its caller to the event loop, and
// retries it; [Proposer.Apply] has the whole way. A [Reader] waits until the state is fresh enough. A [Tracer] reports the calls of
// both that were slow. They reach the event loop only through a [Replica].
package calls
