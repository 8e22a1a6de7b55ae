package pack

// Misuse is the value of a panic that tells a programmer which rule a command has broken. Its text has none of the state's
// data, so the command's caller may see it.
type Misuse string

// Error implements error.
func (m Misuse) Error() string { return string(m) }
