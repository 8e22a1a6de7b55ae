package child

import (
	"net"
	"runtime"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestChosenPortsAreFreeAndReserved(t *testing.T) {
	pairs, err := FreeAddrs(1, 12000)
	require.NoError(t, err)
	runtime.GC() // it would close a lock that nothing refers to

	for _, addr := range pairs[0] {
		require.Error(t, reserve(addr))
		l, err := net.Listen("tcp", addr)
		require.NoError(t, err)
		require.NoError(t, l.Close())
	}
}
