package swarm

import "fmt"

// Fault identifies one fault of a run by its class, its source (a link, a disk or a member), and its ordinal among the
// faults of that class at that source. The fault recurs in every run of the seed that is the same up to that point,
// even if other faults are suppressed. Shrinking a failure to fewer faults relies on that.
type Fault struct {
	Class   Class
	Source  int
	Ordinal uint32
}

// String returns the fault as the -only flag takes it.
func (f Fault) String() string { return fmt.Sprintf("%s/%d/%d", f.Class, f.Source, f.Ordinal) }

// ParseFault parses the result of [Fault.String].
func ParseFault(s string) (Fault, error) {
	for c := range Classes {
		var f Fault
		if n, _ := fmt.Sscanf(s, c.String()+"/%d/%d", &f.Source, &f.Ordinal); n == 2 {
			f.Class = c
			return f, nil
		}
	}
	return Fault{}, fmt.Errorf("fault %q: need class/source/ordinal", s)
}
