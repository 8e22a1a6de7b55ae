package node

// Changing is a membership change in progress.
//
// Deprecated: Use [PendingChange].
type Changing = PendingChange

// fillDeprecated gives the deprecated fields the values of their successors.
func (s *Status) fillDeprecated() {
	s.Dropped, s.Saving = s.DroppedMessages, s.TakingSnapshot
	s.Pulling, s.PullingBytes = s.Installing, s.InstallingBytes
	s.Transferring, s.Strangers, s.Changing = s.TransferTarget, s.MismatchedPeers, s.PendingChange
}

// fillDeprecatedPeers does the same in s.Peers, which must not be shared yet.
func (s *Status) fillDeprecatedPeers() {
	for i := range s.Peers {
		p := &s.Peers[i]
		p.Snapshot, p.SnapshotBytes, p.LostLog = p.Installing, p.InstallingBytes, p.NoVote
	}
}
