package explore

import (
	"fmt"
	"slices"
	"strings"
)

// network is a set of running members between which every message arrives at once.
type network []*machine

// connect returns a network of copies of the members.
func connect(members []*state) (n network) {
	for _, m := range members {
		n = append(n, m.clone())
	}
	return n
}

// settle ends an input of a member, and delivers messages until there are none.
func (n network) settle(first *machine) {
	first.carryOut()
	queue := first.sent
	first.sent = nil
	for i := 0; i < len(queue); i++ {
		if i > maxMessages*len(n)*len(n) {
			panic("members answer each other without end")
		}
		msg := queue[i]
		if at := slices.IndexFunc(n, func(m *machine) bool { return m.id == msg.To && m.cutFrom != msg.From }); at >= 0 {
			m := n[at]
			m.receive(msg)
			m.carryOut()
			queue, m.sent = append(queue, m.sent...), m.sent[:0]
		}
	}
}

// String describes each member in a line.
func (n network) String() string {
	var lines []string
	for _, m := range n {
		s := m.status()
		lines = append(lines, fmt.Sprintf("\t%s: %v in term %d, last entry %v, applied %d, has %v",
			m.id, s.Role, s.Term, s.Last, s.Applied, s.Configuration))
	}
	return strings.Join(lines, "\n")
}
