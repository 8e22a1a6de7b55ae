// Package trialwatch decides when to give up on a command that does not return from its trial.
//
// # The problem
//
// A trial runs an atomic command on the state machine before the command enters the log, and discards its effects. A command
// that never returns blocks that state machine for good, because Go can't stop a goroutine. There are two remedies: a leader
// can hand over to another member, and the process can fail its liveness probe, so that it is restarted. But no timeout can
// distinguish such a command from a long one. A long command's caller would retry after either remedy, and so depose or
// restart one leader after the other.
//
// # The rule
//
// The command's caller decides. Each member lists its calls that are under way, in [Callers]. Once a command has been on trial
// for an election timeout, the member that runs it searches the lists of all members, and repeats that search each election
// timeout. A [Watch] counts the results:
//
//   - The trial is awaited until maxMisses searches in a row have found no caller. An awaited trial never causes a restart.
//   - After that, the trial is abandoned ([Watch.IsAbandoned]), and a leader gives it no more time than any other work.
//   - A trial that is not awaited, and has run for [DefaultHangTimeout], is hung ([Watch.IsHung], which has the exceptions).
//
// A search that finds a caller resets the count, and so does the next command. If the user has set Options.HangTimeout, only
// that limit counts: the member reports no command to its Watch, so no trial is awaited or abandoned.
//
// # Why it holds
//
// A caller may wait on any member, may have retried through another member, and may outlast the leadership in which the trial
// began. A search finds all such callers, because it asks every member about the present. A notice of cancellation would miss
// the retries, and would never come from a member that has crashed. A client is in no list between two of its attempts, so a
// single miss proves nothing.
//
// A wrong decision costs a change of leader or a restart, but no data, because the command is in no log.
//
// # Use
//
// The package has no clock, timer or network. Package replica passes in its monotonic time, schedules the checks that a Watch
// asks for, and sends each [Query] to the other members.
package trialwatch
