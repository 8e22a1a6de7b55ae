package mesh

import (
	"net"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestFailedAddressesAreDialedLast(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x, y, z := loopback(1)[0], loopback(2)[0], loopback(3)[0]
		all := []net.IPAddr{x, y, z}
		var a avoided
		order := func() []net.IPAddr { return a.order(slices.Clone(all)) }
		a.add(x.IP)
		require.Equal(t, []net.IPAddr{y, z, x}, order())
		a.noteWinner(y.IP, all)
		a.add(y.IP)
		require.Equal(t, []net.IPAddr{z, x, y}, order())
		a.add(z.IP)
		require.Equal(t, all, order(), "all have failed")

		a.add(x.IP)
		require.Equal(t, []net.IPAddr{y, z, x}, order(), "the search begins again")
		a.noteWinner(x.IP, all)
		require.Equal(t, all, order(), "the others have not accepted")

		a.add(x.IP)
		time.Sleep(avoidTime)
		require.Equal(t, all, order())

		a.add(x.IP)
		a.order([]net.IPAddr{y})
		require.Empty(t, a.ips, "an address that DNS has dropped is forgotten")
	})
}
