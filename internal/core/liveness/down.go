package liveness

import "github.com/jraft-go/jraft/raft"

// Down reports whether a peer process is down. Any goroutine may call it. If the two processes no longer have any group
// in common, Down may wrongly return true for a while.
func (t *Table) Down(id raft.PeerID) bool {
	p := t.peer(id)
	if p == nil {
		return false
	}
	link := p.published.Load()
	return link != nil && link.Down()
}
