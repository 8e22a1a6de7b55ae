package node

// BootstrapMode says whether a member without data may found a group from [Options].Peers.
//
// An empty directory does not show whether the group is new, or a volume is missing. If a majority
// starts empty while the others are down, or a member that began alone does, they found a second
// group. It never mixes with the first one, but clients may write to it. So in production, pass
// [BootstrapIfEmpty] only for the group's very first start, and [BootstrapNever] from then on.
type BootstrapMode uint8

// The modes. None affects a member that has stored an entry of a leader, or was
// made by [Import].
const (
	// BootstrapDefault is [BootstrapIfEmpty] for [Start], and [BootstrapNever] for [Host.Start].
	BootstrapDefault BootstrapMode = iota
	// BootstrapIfEmpty founds the group if the member has no log, and is one of Options.Peers or
	// Options.Learners. It is enough that one voter has this mode, if all voters are up. To begin
	// while some are down, a majority needs it.
	BootstrapIfEmpty
	// BootstrapNever lets a member without a log wait for a leader. Options.Peers only says whom to
	// expect, and where. Its vote helps another member to found the group only if all voters agree.
	BootstrapNever
)
