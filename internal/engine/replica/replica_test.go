package replica

import (
	"reflect"
	"testing"

	"github.com/stretchr/testify/require"
)

// The allocator puts a header of 8 bytes before an object, and its next size class wastes 768 bytes for each replica.
func TestReplicaFitsItsSizeClass(t *testing.T) {
	require.LessOrEqual(t, int(reflect.TypeFor[Replica]().Size()), 4096-8, "allocate a part that a turn does not need separately")
}
