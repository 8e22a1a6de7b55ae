package replica

import (
	"github.com/jraft-go/jraft/internal/envelope"
	"github.com/jraft-go/jraft/logmanager"
)

// revision returns the newest version of the wire protocol that the member may use. A transport that speaks another
// Raft library's protocol is limited to revision 0, because it can't carry the header fields of later revisions.
func (o *Options) revision() envelope.Revision {
	if o.foreign() != nil {
		return envelope.Revision0
	}
	return envelope.Newest
}

// forwardOnly reports whether the program has supplied a log store that can't rewind.
func (o *Options) forwardOnly() bool {
	s, ok := o.Store.(logmanager.RewindingStore)
	return o.Store != nil && !(ok && s.CanRewind())
}
