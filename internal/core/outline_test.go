package core

import (
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// A host that goes by the outline would be late to report a new field of Status, unless
// Core.Summary knows it.
func TestSummaryAccountsForAllOfTheStatus(t *testing.T) {
	shown := "Situation Configuration Snapshot Refused AcceptedUnknown RolledBack Peers"
	zeroWhileCalm := "Superseded Relocated Installing InstalledBytes LacksState Changing " +
		"Transferring NoVote Awaited AwaitsAll ConfigurationLost MismatchedPeers Removed Blocked " +
		"DiskFull Backlogged GivenUp RecoveredWithout ChecksUnknownPeer"
	routine := "Vote Incarnation WasCurrent First Last Durable Committed LeaderCommit " +
		"LeaderHeardAt Applied PendingBytes PendingReads Refusals CachedBytes Asleep LeaderLive"
	known := strings.Fields(shown + " " + zeroWhileCalm + " " + routine)
	for f := range reflect.TypeFor[Status]().Fields() {
		require.True(t, slices.Contains(known, f.Name), "is a change of Status.%s worth reporting? "+
			"Then Core.Outline must notice it", f.Name)
	}
}
