package liveness

import "github.com/jraft-go/jraft/raft"

// Down reports whether a peer process is down. It may wrongly return true for a peer that no longer shares a group with
// this process. Any goroutine may call it.
func (t *Table) Down(id raft.PeerID) bool {
	p := t.peer(id)
	if p == nil {
		return false
	}
	link := p.published.Load()
	return link != nil && link.Down()
}
