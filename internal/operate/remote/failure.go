package remote

import "errors"

// These are the exit codes of raftctl after a failure that has changed nothing, and after one that may have.
const (
	ExitFailed  = 1
	ExitUnknown = 3
)

// Failure is an error as users see it.
type Failure struct {
	Text string
	// Changed says whether the failed command has changed anything: "no", "yes" or "maybe".
	Changed string
	// Next says what to do. It is worded for a user of raftctl, unless FromMember is true.
	Next       string
	FromMember bool
	// Code is the exit code of raftctl.
	Code int
	// Reason is the code with which a member has refused the request. Members of release 16 send none.
	Reason string
	// Cause is the error that the client has met, if any. It is not unwrapped, because a failure is classified by its fields.
	Cause error
	// Soon is true if the same request may succeed soon. Changed says whether it is safe to repeat.
	Soon bool
	// Local is true if the failure is specific to the address that was tried, so the request may succeed at another
	// address.
	Local bool
	// Absent is true if the contacted process does not have the group.
	Absent bool
	// Starting is true if one of the members that have refused a request belongs to a group, but does not run yet.
	Starting bool
	// Partly is true if only a part of the change was made. The error's text says which part.
	Partly bool
}

// Error implements error.
func (f *Failure) Error() string { return f.Text }

// Failed returns the error for a command that has failed without changing anything. next tells the user what to do.
func Failed(err error, next string) error {
	return &Failure{Text: err.Error(), Changed: "no", Next: next, Code: ExitFailed, Cause: err}
}

// InContext converts err to a *failure with err's full message. It keeps the exit code and other fields of any *failure
// that err wraps.
func InContext(err error) *Failure {
	out := Failure{Changed: "no", Code: ExitFailed, Cause: err}
	if f, ok := errors.AsType[*Failure](err); ok {
		out = *f
	}
	out.Text = err.Error()
	return &out
}
