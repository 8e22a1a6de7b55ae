// Package admission decides when a member may propose the command of one of its callers.
//
// A command in the log must be applied even if its caller has left. If more commands entered the log than the state machine has
// time for, an overload would thus outlast its callers. So the excess waits outside the log, where it costs nothing:
//
//   - [Pending] bounds the number and the size of all accepted commands. A command beyond that is refused, and its caller may retry.
//   - [Throttle] bounds the running time of the commands of Apply that are under way. That time is called the window. Further
//     calls wait for a [Ticket], and [Wait] refuses them shortly before their deadlines.
//   - [SubmitWindow] does the same for an import through SubmitWait. It keeps the order of the commands, and refuses none.
//
// The commands of Submit have no caller that waits, so only the first bound applies to them.
//
// The window is filled by an [Estimate] from earlier commands, which may be wrong. So each applied command checks the estimate: its
// passage shows how many commands the state machine had time for, and that many may be under way in any case (passage.go).
//
// A command is quick if its time is too short to be tracked, and otherwise slow. A plain state machine is one that package typed has not
// made, so its commands have no names. A trial is an extra run of a command on the leader, before the command enters the log.
//
// The package reads no clock, measures nothing, and never waits. Its user passes [Facts], and carries out the decisions. All times
// are durations on one monotonic clock. The reasons for the rules are in docs/internals/decisions/0035-overload.md.
package admission
