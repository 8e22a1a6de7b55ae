package mesh

import (
	"net"
	"testing"

	"github.com/stretchr/testify/require"
)

// connFrom is a connection that says where it comes from, and whether it has been closed.
type connFrom struct {
	net.Conn
	addr   *net.TCPAddr
	closed bool
}

func (c *connFrom) RemoteAddr() net.Addr { return c.addr }

func (c *connFrom) Close() error { c.closed = true; return nil }

func TestWhichConnectionsAreClosedToMakeRoom(t *testing.T) {
	o := Defaults("test")
	o.MaxConnections = 6
	port := 0
	from := func(ip string) *connFrom {
		port++
		return &connFrom{addr: &net.TCPAddr{IP: net.ParseIP(ip), Port: port}}
	}
	table := newConnTable(o, func(net.Conn, string) {})
	add := func(ip string) (*Conn, *Conn) {
		c, victim := table.add(from(ip))
		if victim != nil {
			require.NoError(t, victim.Close())
		}
		return c, victim
	}
	var members []*Conn
	for _, ip := range []string{"10.0.0.1", "10.0.0.1", "10.0.0.2"} {
		c, victim := add(ip)
		require.Nil(t, victim)
		c.setMember(1 << 20)
		members = append(members, c)
	}
	lone, _ := add("10.0.0.3")
	first, _ := add("2001:db8::1")
	second, _ := add("2001:db8::2")
	_, victim := add("10.0.0.4")
	require.Same(t, first, victim, "two unproven ones come from one network; the older goes")
	_, victim = add("10.0.0.5")
	require.Same(t, lone, victim, "of those that are alone, the oldest")
	_, victim = add("10.0.0.6")
	require.Same(t, second, victim)

	// Only members are left: whoever comes from where the most come has to wait.
	members = append(members, table.unproven...)
	for _, c := range members {
		c.setMember(1 << 20)
	}
	require.Empty(t, table.unproven)
	refused, victim := add("10.0.0.1")
	require.Same(t, refused, victim)
	_, victim = add("10.0.0.7")
	require.Contains(t, members[:2], victim, "from 10.0.0.1")
	for _, c := range table.open {
		require.NoError(t, c.Close())
		require.NoError(t, c.Close(), "twice is nothing")
	}
	require.Empty(t, table.open)
	require.Empty(t, table.origins)
	require.Empty(t, table.unproven)
}
