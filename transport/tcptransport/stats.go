package tcptransport

// Stats is a copy of a transport's counters.
type Stats struct {
	Peers map[string]PeerStats // by address
	// Refused counts the incoming streams and calls that were refused. The peer belonged to another cluster, used
	// another wire version, or had a certificate that names no member.
	Refused uint64
	// BadConnections counts incoming connections that were closed because of what they sent: another
	// protocol, a failed TLS handshake, or too much without a complete message. Look for another
	// program that connects to the port, or for a peer with wrong certificates or without TLS.
	// Connections that end by themselves, like those of port scans, are not counted.
	BadConnections uint64
	// ClosedConnections counts incoming connections that were closed to stay within a limit: there were more than
	// [WithMaxConnections], or more than 256 unauthenticated connections, or incomplete messages took too much
	// memory.
	ClosedConnections uint64
	// Dropped counts messages that were dropped because there were too many peer addresses.
	Dropped uint64
}

// PeerStats counts the messages to and from one peer address. With [WithCompression], it counts their compressed bytes.
type PeerStats struct {
	// Sent and SentBytes count the messages that were passed to a connection. Some may have been lost with a broken
	// connection.
	Sent, SentBytes uint64
	// Received and ReceivedBytes count the messages from the peer. Received counts only those that were delivered to a local
	// member, and ReceivedBytes also those that were refused.
	Received, ReceivedBytes uint64
	// Dropped counts the messages that were not sent, because the queue was full, the peer was unreachable, or the
	// message was too large.
	Dropped uint64
	// TooLarge is how many of Dropped were larger than [WithMaxMessageBytes].
	TooLarge uint64
	// Refused counts the received messages that were discarded. That happens to a malformed message, and to a kind of
	// message that only a later release knows. It also happens if the certificate does not name the sender, or if this
	// process does not run the receiver.
	Refused uint64
	// Failures counts failed attempts to connect, and streams that broke.
	Failures uint64
	// Connected reports whether at least one stream to the peer is open.
	Connected bool
	// LastError is the reason for the last failure, or nil if there was none.
	LastError error
}

// Stats returns a copy of the counters. It does not delay messages.
func (t *Transport) Stats() Stats {
	s := t.mesh.Stats()
	peers := make(map[string]PeerStats, len(s.Peers))
	for addr, p := range s.Peers {
		peers[addr] = PeerStats(p)
	}
	return Stats{Peers: peers, Refused: s.Refused, BadConnections: s.BadConnections,
		ClosedConnections: s.ClosedConnections, Dropped: s.Dropped}
}
