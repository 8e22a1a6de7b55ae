package replica

import "github.com/jraft-go/jraft/internal/envelope"

// revision returns the newest protocol revision that the member may use. The protocols of other Raft libraries can't
// carry message envelopes, so they are limited to revision 0.
func (o *Options) revision() envelope.Revision {
	if o.foreign() != nil {
		return envelope.Revision0
	}
	return envelope.Newest
}
