package trialwatch

import (
	"sync"
	"time"
)

// maxMisses is how many searches in a row must find no caller before a trial is abandoned. They are an election timeout
// apart, which leaves a client time to retry.
const maxMisses = 3

// DefaultHangTimeout is how long a command may run on trial unless the user has set a limit. It is the time for which package
// client retries, so that a request which never returns does not reach one leader after the other.
const DefaultHangTimeout = time.Minute

// Watch follows the command that is running on trial on one member. The zero value is ready for use. Its methods may be called
// concurrently.
//
// Whenever a method returns needsCheck, the member waits for an election timeout, calls [Watch.BeginCheck], searches if that is
// needed, and calls [Watch.EndCheck]. At most one check is pending, so quick trials cost one timer in each election timeout, and
// an idle member has none.
type Watch struct {
	mu sync.Mutex
	// serial counts the calls of [Watch.SetCommand].
	serial  uint64
	running trial
	// isCheckPending is set while a check is scheduled or under way.
	isCheckPending bool
}

type trial struct {
	// command is nil if no command is running.
	command []byte
	since   time.Duration
	// misses counts the latest searches in a row that have found no caller.
	misses int
	// isUnsure is that of the latest [Result].
	isUnsure bool
}

// SetCommand records that cmd begins its trial, or with nil, that no command is running. It retains cmd until the next call.
func (w *Watch) SetCommand(now time.Duration, cmd []byte) (needsCheck bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.serial++
	w.running = trial{command: cmd, since: now}
	return w.claimCheck()
}

// claimCheck reports whether a check must be scheduled, and then counts that check as pending. The caller holds w.mu.
func (w *Watch) claimCheck() bool {
	if w.running.command == nil || w.isCheckPending {
		return false
	}
	w.isCheckPending = true
	return true
}

// Check is a check that is under way.
type Check struct {
	// NeedsSearch is set if the members must be asked for a call that matches Query.
	NeedsSearch bool
	Query       Query
	// serial identifies the trial, which may end during the search.
	serial uint64
}

// Result is the outcome of a search. A member that does not reply counts as having no caller.
type Result struct {
	// Found is set if any member has a matching call.
	Found bool
	// IsUnsure is set if a member has replied with an error, as the releases without searches do. The caller may be on that
	// member, so the trial is not abandoned. But the search counts as a miss, so the trial can still become hung.
	IsUnsure bool
}

// BeginCheck asks for a search if the running command has been on trial for an election timeout.
func (w *Watch) BeginCheck(now, electionTimeout time.Duration, ids Identifier) Check {
	w.mu.Lock()
	t, serial := w.running, w.serial
	w.mu.Unlock()
	age := now - t.since
	if t.command == nil || age < electionTimeout {
		return Check{}
	}
	return Check{NeedsSearch: true, Query: queryFor(t.command, age, ids), serial: serial}
}

// EndCheck records the result of a check's search. It ignores the result if no search was needed, or if the trial has ended.
func (w *Watch) EndCheck(c Check, result Result) (needsCheck bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if c.NeedsSearch && c.serial == w.serial {
		w.running.isUnsure = result.IsUnsure
		if result.Found {
			w.running.misses = 0
		} else {
			w.running.misses++
		}
	}
	w.isCheckPending = false
	return w.claimCheck()
}

// IsAbandoned reports whether a command is running on trial for which no caller waits.
func (w *Watch) IsAbandoned() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.running.misses >= maxMisses && !w.running.isUnsure
}

func (w *Watch) isAwaited() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.running.command != nil && w.running.misses < maxMisses
}

// HangFacts describes a running trial and its member.
type HangFacts struct {
	// Age is how long the trial has run.
	Age time.Duration
	// IsAlarm is set if the command comes from a timer of the state machine, and so has no caller.
	IsAlarm bool
	// Limit is Options.HangTimeout, which is 0 unless the user has set it.
	Limit time.Duration
	// SharesProcess is set if the member runs in a Host of many groups.
	SharesProcess bool
}

// IsHung reports whether the process should be restarted to get rid of the running trial.
//
// In three cases the user has to ask for the restart by setting the limit. The restart of a Host affects other groups too.
// An alarm is due again after a restart, and a caller that still waits sends its command again. So if either is merely
// long, it would restart every leader in turn.
func (w *Watch) IsHung(f HangFacts) bool {
	if f.Limit != 0 {
		return f.Age >= f.Limit
	}
	return f.Age >= DefaultHangTimeout && !f.SharesProcess && !f.IsAlarm && !w.isAwaited()
}
