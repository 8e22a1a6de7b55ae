package callerr

// StatusError is the error that service.Error returns. The applier stores its status with a command's result.
type StatusError struct {
	status int
	text   string
}

// NewStatusError returns an error with an HTTP status.
func NewStatusError(status int, text string) *StatusError { return &StatusError{status, text} }

// StatusOf returns the HTTP status of e. It is no method or field, because programs would see those, as in the error's JSON.
func StatusOf(e *StatusError) int { return e.status }

// Error implements error.
func (e *StatusError) Error() string { return e.text }
