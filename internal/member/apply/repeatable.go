package apply

// Repeatable reports whether a session would still return a result equal to value after a restart. That is not the case
// for an error of which only the text is stored.
func Repeatable(value any) bool {
	r := resultOf(value)
	return r.encoded != nil && r.encoded[0] != resultError
}
