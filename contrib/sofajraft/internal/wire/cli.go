package wire

// This file has the requests and responses of sofa-jraft's CliService. Field 1 of each request is the group.

// LeaderRequest asks which member leads. sofa-jraft calls it GetLeaderRequest.
type LeaderRequest struct{ Group, Peer string }

// LeaderResponse is the response to a [LeaderRequest].
type LeaderResponse struct {
	Leader string
	Error  *Error
}

// PeersRequest asks for the members of a group. sofa-jraft calls it GetPeersRequest.
type PeersRequest struct {
	Group, Leader string
	OnlyAlive     *bool
}

// PeersResponse is the response to a [PeersRequest].
type PeersResponse struct {
	Peers, Learners []string
	Error           *Error
}

// OnePeer has the fields of a request about one peer.
type OnePeer struct{ Group, Leader, Peer string }

// AddPeerRequest asks for a new voter.
type AddPeerRequest struct{ OnePeer }

// RemovePeerRequest asks for the removal of a voter.
type RemovePeerRequest struct{ OnePeer }

// TransferRequest asks for a leadership transfer. If Peer is empty, the leader chooses the target. sofa-jraft calls
// it TransferLeaderRequest.
type TransferRequest struct{ OnePeer }

// PeerList has the fields of a request about several peers.
type PeerList struct {
	Group, Leader string
	Peers         []string
}

// ChangePeersRequest replaces all voters, and removes all learners.
type ChangePeersRequest struct{ PeerList }

// AddLearnersRequest asks for more learners.
type AddLearnersRequest struct{ PeerList }

// RemoveLearnersRequest asks for the removal of learners.
type RemoveLearnersRequest struct{ PeerList }

// ResetLearnersRequest replaces all learners.
type ResetLearnersRequest struct{ PeerList }

// ChangeResponse is the response to a membership change. It is sent when the change is complete.
type ChangeResponse struct {
	Old, New []string
	Error    *Error
}

// SnapshotRequest asks a member to take a snapshot.
type SnapshotRequest struct{ Group, Peer string }

func (m *LeaderRequest) fields(c *coder) {
	c.string(1, &m.Group)
	c.optString(2, &m.Peer)
}

func (m *LeaderResponse) fields(c *coder) {
	c.string(1, &m.Leader)
	optional(c, 99, &m.Error)
}

func (m *PeersRequest) fields(c *coder) {
	c.string(1, &m.Group)
	c.optString(2, &m.Leader)
	c.optBool(3, &m.OnlyAlive)
}

func (m *PeersResponse) fields(c *coder) {
	c.strings(1, &m.Peers)
	c.strings(2, &m.Learners)
	optional(c, 99, &m.Error)
}

func (m *OnePeer) fields(c *coder) {
	c.string(1, &m.Group)
	c.string(2, &m.Leader)
	c.optString(3, &m.Peer)
}

func (m *PeerList) fields(c *coder) {
	c.string(1, &m.Group)
	c.string(2, &m.Leader)
	c.strings(3, &m.Peers)
}

func (m *ChangeResponse) fields(c *coder) {
	c.strings(1, &m.Old)
	c.strings(2, &m.New)
	optional(c, 99, &m.Error)
}

func (m *SnapshotRequest) fields(c *coder) {
	c.string(1, &m.Group)
	c.optString(2, &m.Peer)
}
