package replicator_test

import (
	"fmt"

	"github.com/jraft-go/jraft/replicator"
)

// To send 100 MiB/s to a follower that is 160 ms away, 16 MiB must be in flight. Pass the limits to
// a member as node.Options.Replication.
func ExampleLimits() {
	limits := replicator.Limits{WindowBytes: 16 << 20}
	fmt.Printf("%+v\n", limits.WithDefaults())
	// Output: {WindowMessages:64 WindowBytes:16777216 BatchBytes:524288}
}
