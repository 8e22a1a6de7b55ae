package netproxy

import (
	"io"
	"net"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const roundTrip = 40 * time.Millisecond

func echo() (net.Conn, error) {
	client, server := net.Pipe()
	go func() { _, _ = io.Copy(server, server) }()
	return client, nil
}

// exchange returns how long it takes until that many bytes have come back.
func exchange(t *testing.T, c net.Conn, bytes int) time.Duration {
	start := time.Now()
	go func() { _, _ = c.Write(make([]byte, bytes)) }()
	_, err := io.ReadFull(c, make([]byte, bytes))
	assert.NoError(t, err)
	return time.Since(start)
}

func inVirtualTime(t *testing.T, test func(t *testing.T, n *Network)) {
	synctest.Test(t, func(t *testing.T) {
		n := New()
		defer n.Close()
		n.SetDelay(Any, Any, roundTrip/2)
		test(t, n)
	})
}

func TestDelay(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, n *Network) {
		c := n.Pipe("a", "b", echo)
		require.Equal(t, 2*roundTrip, exchange(t, c, 1), "with the handshake")
		require.Equal(t, roundTrip, exchange(t, c, 1<<20))
		n.SetDelay("b", "a", 0)
		require.Equal(t, roundTrip/2, exchange(t, c, 1))
	})
}

func TestUplinkIsShared(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, n *Network) {
		n.SetUplink("a", 1<<20)
		var wg sync.WaitGroup
		for _, to := range []string{"b", "c"} {
			wg.Go(func() { assert.InDelta(t, 2, exchange(t, n.Pipe("a", to, echo), 1<<20).Seconds(), 0.1) })
		}
		wg.Wait()
	})
}

func TestHeldBytesArriveAfterHeal(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, n *Network) {
		c := n.Pipe("a", "b", echo)
		exchange(t, c, 1)
		n.Hold("b", Any)
		time.AfterFunc(time.Minute, n.Heal)
		require.Equal(t, time.Minute, exchange(t, c, 1))

		n.Conns("a", "b")[0].Hold("a")
		require.Equal(t, 2*roundTrip, exchange(t, n.Pipe("a", "b", echo), 1), "others are not held")
		time.AfterFunc(time.Minute, n.Heal)
		require.Equal(t, time.Minute+roundTrip/2, exchange(t, c, 1))
	})
}

func TestRefusalTakesARoundTrip(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, n *Network) {
		start := time.Now()
		c := n.Pipe("a", "b", func() (net.Conn, error) { return nil, net.ErrClosed })
		_, err := c.Read(make([]byte, 1))
		require.ErrorIs(t, err, io.EOF)
		require.Equal(t, roundTrip, time.Since(start))
	})
}

func TestResetOnLoopback(t *testing.T) {
	n := New()
	defer n.Close()
	target, err := n.ListenFunc("b", "c", echo)
	require.NoError(t, err)
	addr, err := n.Listen("a", "b", target)
	require.NoError(t, err)
	c, err := net.Dial("tcp", addr)
	require.NoError(t, err)
	defer c.Close()
	exchange(t, c, 1<<20)
	n.Reset("c")
	_, err = c.Read(make([]byte, 1))
	require.Error(t, err)
}
