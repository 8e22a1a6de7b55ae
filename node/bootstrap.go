package node

// BootstrapMode says whether a member without data may bootstrap a group from [Options].Peers.
//
// An empty directory does not show whether the group is new, or a volume is missing. If a majority of the voters starts
// empty while the others are down, that majority bootstraps a second group. So does an only voter that starts empty.
// The second group never mixes with the first, but clients may write to it. So in production, pass [BootstrapIfEmpty]
// only for the group's very first start, and [BootstrapNever] from then on.
type BootstrapMode uint8

// The bootstrap modes. They have no effect on a member that has stored an entry from a leader, or was created by
// [Import].
const (
	// BootstrapDefault is [BootstrapIfEmpty] for [Start], and [BootstrapNever] for [Host.Start].
	BootstrapDefault BootstrapMode = iota
	// BootstrapIfEmpty bootstraps the group if the member has no log, and is one of Options.Peers or Options.Learners.
	// If all voters are up, it is enough that one of them has this mode. To bootstrap while some voters are down, a
	// majority must have this mode.
	BootstrapIfEmpty
	// BootstrapNever makes a member without a log wait for a leader, instead of creating the group. It uses
	// Options.Peers only to learn its peers and their addresses. In a new group's first election, its vote counts only
	// if all voters agree.
	BootstrapNever
)
