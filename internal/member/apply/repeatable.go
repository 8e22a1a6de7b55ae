package apply

// Repeatable reports whether a client session can store a command's result exactly, so that a retry gets an equal value
// after a restart. An error that is stored only as text is not repeatable.
func Repeatable(value any) bool {
	r := resultOf(value)
	return r.encoded != nil && r.encoded[0] != resultError
}
