package swarm

import "fmt"

// Fault identifies one injected fault, such as the third dropped message on a certain link. Source is the link, disk or
// member, and Ordinal counts the faults of this class at that source.
//
// Suppressing a fault does not renumber the others. That allows minimizing a failing run by replaying it with fewer
// faults.
type Fault struct {
	Class   Class
	Source  int
	Ordinal uint32
}

// String formats the fault as class/source/ordinal, the syntax of the simulator's -only flag.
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
