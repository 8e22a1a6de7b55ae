package grpctransport

import "github.com/jraft-go/jraft/transport"

// Stats is a copy of a transport's counters.
type Stats = transport.Stats

// PeerStats counts the messages to and from one peer address.
type PeerStats = transport.PeerStats

// Stats returns a copy of the counters. It does not delay messages.
func (t *Transport) Stats() Stats { return t.mesh.Stats() }
