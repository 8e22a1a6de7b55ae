package health

import "github.com/jraft-go/jraft/raft"

// LossyState is the kind of the warning that a state machine has data which its snapshots omit.
const LossyState = "lossy-state"

// OfLosses returns a LossyState warning for each element of losses, which describe data that the member's snapshots
// omit.
func OfLosses(member raft.PeerID, losses []string) (all []Finding) {
	for _, loss := range losses {
		all = append(all, Finding{Member: member, Kind: LossyState,
			Text: "its state would be another one after a restart: " + loss})
	}
	return all
}
