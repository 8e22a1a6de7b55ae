package roster

import "github.com/jraft-go/jraft/internal/core/raftlog"

// Ability is a feature that works only if the whole group supports it. A group of this library's members has all abilities. The
// core's compatibility.go describes the two kinds of group that lack some.
type Ability uint32

const (
	// Envelopes means that a message can carry its sender's protocol revision and the identity of its group.
	Envelopes Ability = 1 << iota
	// Lives means that a group has a random ID, and that a member of another group can be told so; see group_identity.go.
	Lives
	// Incarnations means that messages name the data directories of members.
	Incarnations
	// Renewal means that a data directory can get a new incarnation, after it has lost entries or has moved.
	Renewal
	// Recoveries means that messages and configurations record a forced recovery.
	Recoveries
	// PeerChecks means that a member asks the voters about an unknown leader or candidate. Otherwise it follows any elected
	// leader, as in the paper. The check may need a peer list from the operator, and a portable group starts without one.
	PeerChecks
	// CopyChecks means that a member that has moved avoids its stored addresses; see copies.go.
	CopyChecks
	// DeploymentChecks means that an empty member joins only the group of its initial peers; see other_deployments.go.
	DeploymentChecks
	// AddressProbes means that a member can test whether a peer answers at an address.
	AddressProbes

	// FastFailover means that the members time their campaigns by common rules, and yield to better candidates. Otherwise a
	// member waits a full election timeout before it asks for pre-votes, because a healthy leader might grant one and be deposed.
	FastFailover
	// TransferNotices means that a leader announces a transfer, so that the commands under way get their outcomes.
	TransferNotices
	// Surveys means that the members compare their machines, and that a slow leader hands over. A program that was written for
	// another library expects neither such a transfer nor messages between followers, and has no option against them.
	Surveys
	// Witnesses means that a voter may lack a state machine.
	Witnesses

	// Forwarding means that a follower can send commands to the leader. Pings use the same message.
	Forwarding
	// FollowerCommit means that a follower may commit its own commands.
	FollowerCommit
	// EarlyCommit means that a follower may be told a commit index beyond its match index.
	EarlyCommit
	// LeaderReadIndex means that a read index comes from the leader that was asked, and so from that leader's log. The leader
	// may then take the index from its lease.
	LeaderReadIndex

	// Backups means that the log may have the entries of a restore, which another library would mistake for commands.
	Backups
	// Sessions means that the log may have the entries of client sessions.
	Sessions
	// Gaps means that the log can skip ahead, which also needs a special joint configuration.
	Gaps
	// EntryTimes means that entries have timestamps, and that the members report their wall clocks.
	EntryTimes
	// Reports means that followers report their versions, labels, schemas and digests.
	Reports
	// SnapshotRequests means that a member whose snapshot is damaged can ask for another one. Otherwise it does not start.
	SnapshotRequests
	// LaggingNotices means that heartbeats ask followers to keep entries for a lagging peer.
	LaggingNotices
)

const (
	// foreignAbilities are the abilities of a group with members of another library.
	foreignAbilities = DeploymentChecks
	// portableAbilities are the abilities of a group that keeps its data in another library's format.
	portableAbilities = ^(Renewal | PeerChecks | CopyChecks | DeploymentChecks | Surveys | Witnesses | FollowerCommit | Sessions)
)

// ProtocolAllows reports whether the protocol that the peers speak has an ability. It is for use before there is a log.
func (o *Identity) ProtocolAllows(a Ability) bool { return !o.Foreign || a&foreignAbilities != 0 }

// Allows reports whether the group with the given log has an ability.
func (o *Identity) Allows(a Ability, log *raftlog.Log) bool {
	return o.ProtocolAllows(a) && (a&portableAbilities != 0 || !log.Portable())
}

func (v *View) can(a Ability) bool { return v.o.Allows(a, v.log) }
