package liveness

import "github.com/jraft-go/jraft/raft"

// Down reports whether a peer process is down. Any goroutine may call it. It may be true for a
// while of a live peer with which this process has ceased to share groups.
func (t *Table) Down(id raft.PeerID) bool {
	p := t.peer(id)
	if p == nil {
		return false
	}
	link := p.published.Load()
	return link != nil && link.Down()
}
