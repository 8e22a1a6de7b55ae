package node

import "context"

// Stop ends the member. It completes every pending call, ends the goroutines, closes the stores
// that Start opened, and leaves Options.Transport open. It may be called more than once. The other
// members of a [Host] continue.
//
// A leader first hands leadership to another voter. It then answers the commands that are still on their way to it, and for that
// waits a few round trips to the members that have lately forwarded commands. A member that has just given up its leadership
// waits in the same way. All this takes at most one election timeout, and the wait leaves half of the time of ctx. If a restore or a
// membership change has put this member into every quorum, Stop waits for that before, for at most 20 election timeouts
// and half of the time that ctx has left.
// Pending calls then fail with [raft.ErrStopped]; use [raft.OutcomeOf] to see what is known about a
// command.
//
// Stop waits until the state machine returns from the call that it is in. If ctx ends before that,
// Stop returns an error and the rest continues in the background. So don't call Stop from the state
// machine or from a function given to [Node.Submit], unless in a new goroutine.
func (n *Node) Stop(ctx context.Context) error { return n.replica.Stop(ctx) }

// Done returns a channel that is closed when the member has ended, after Stop or a failure, and
// every pending call is completed. See [Node.Err] for the reason. Goroutines of the member may
// still be running; only Stop waits for them.
func (n *Node) Done() <-chan struct{} { return n.replica.Done() }

// Err returns why the member failed. It is nil while the member runs, and after Stop.
func (n *Node) Err() error { return n.replica.Err() }
