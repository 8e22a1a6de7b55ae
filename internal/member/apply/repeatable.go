package apply

// Repeatable reports whether a session still gives an equal result after a restart. It does not for
// an error of which only the text remains.
func Repeatable(value any) bool {
	r := resultOf(value)
	return r.encoded != nil && r.encoded[0] != resultError
}
