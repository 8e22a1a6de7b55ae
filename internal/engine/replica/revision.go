package replica

import "github.com/jraft-go/jraft/internal/envelope"

// revision returns the newest one of the protocol that the member may speak. The protocols of other
// libraries have no envelopes.
func (o *Options) revision() envelope.Revision {
	if o.foreign() != nil {
		return envelope.Revision0
	}
	return envelope.Newest
}
