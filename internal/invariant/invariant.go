// Package invariant has the assertions of the protocol. They are always on. A member stops at once if an assertion
// fails. Continuing could lose acknowledged entries, whereas stopping is always safe.
package invariant

import "fmt"

// Violation is the panic value of a failed [Check]. In production it stops only the affected member. The simulator
// reports it with the seed.
type Violation struct {
	What string
	Vals []uint64
}

// Error returns the invariant and the values that broke it.
func (v *Violation) Error() string {
	return fmt.Sprintf("invariant broken: %s %v", v.What, v.Vals)
}

// Check panics with a [*Violation] unless ok is true. The other arguments describe the invariant and the values
// involved. Check allocates nothing if ok is true.
func Check(ok bool, what string, vals ...uint64) {
	if !ok {
		fail(what, append([]uint64(nil), vals...))
	}
}

//go:noinline
func fail(what string, vals []uint64) { panic(&Violation{what, vals}) }
