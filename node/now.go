package node

import "time"

// Now returns the group's time, in UTC: about what a command would get as its [raft.Entry].Time if it were sent now. In a read,
// compare stored deadlines with Now instead of [time.Now], so that reads and commands agree on what has expired. Call it after
// [Node.Read], or inside [Query]. It works on any member, and sends no message. Don't call it from the state machine.
//
// The result is never before the time of the last entry that this member has applied. Normally it is this member's wall clock.
// If the log is ahead of that clock, the time goes on from the last entry at nine tenths of real time, as that of commands does.
//
// Members can differ:
//
//   - They differ by as much as their wall clocks do. Only the leader corrects its clock by those of the voters, so on a follower
//     whose clock is fast, values seem to expire early by that much. The leader's [Node.Health] has the warning "clock" if a
//     member is off by more than a second plus an election timeout.
//   - While the log is ahead, a member is behind by the delay with which it has applied the last entry. After a restart, that
//     delay is the entry's age, until the next entry is applied.
//
// So Now can go back when a clock is set, or when a client changes members. Make decisions, such as who gets a lock, in a command.
func (n *Node) Now() time.Time { return n.replica.EntryTime() }
