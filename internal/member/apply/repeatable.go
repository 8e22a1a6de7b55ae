package apply

// Repeatable reports whether a command's result can be stored losslessly in a client session, so that a retry gets an
// equal value even after a restart. It returns false for an error if only the error's text can be stored.
func Repeatable(value any) bool {
	r := resultOf(value)
	return r.encoded != nil && r.encoded[0] != resultError
}
