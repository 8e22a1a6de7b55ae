package node

// Changing is a membership change in progress.
//
// Deprecated: Use [PendingChange].
type Changing = PendingChange

// fillDeprecated sets each deprecated field to the value of the field that replaces it.
func (s *Status) fillDeprecated() {
	s.Dropped, s.Saving = s.DroppedMessages, s.TakingSnapshot
	s.Pulling, s.PullingBytes = s.Installing, s.InstallingBytes
	s.Transferring, s.Strangers, s.Changing = s.TransferTarget, s.MismatchedPeers, s.PendingChange
}

// fillDeprecated sets each deprecated field to the value of the field that replaces it.
func (p *PeerStatus) fillDeprecated() {
	p.Snapshot, p.SnapshotBytes, p.LostLog = p.Installing, p.InstallingBytes, p.NoVote
}
