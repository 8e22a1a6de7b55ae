package apply

// Repeatable reports whether a session would still return a result equal to value after a restart. It returns false for
// an error of which a session stores only the text.
func Repeatable(value any) bool {
	r := resultOf(value)
	return r.encoded != nil && r.encoded[0] != resultError
}
