package grpctransport

import (
	"context"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// nameServer answers a look-up when the test sends it an answer.
type nameServer chan nameAnswer

type nameAnswer struct {
	addrs []net.IPAddr
	err   error
}

func (s nameServer) option(o *options) {
	o.lookup = func(ctx context.Context, _ string) ([]net.IPAddr, error) {
		select {
		case a := <-s:
			return a.addrs, a.err
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

func loopback(last byte) []net.IPAddr { return []net.IPAddr{{IP: net.IPv4(127, 0, 0, last)}} }

func TestWhichAddressesServe(t *testing.T) {
	onWAN(t, 0, func(t *testing.T, w *wan) {
		server := make(nameServer, 1)
		tr := w.open("A", server.option)
		var r resolver
		resolve := func() nameAnswer {
			addrs, err := r.resolve(t.Context(), tr, "b.test")
			return nameAnswer{addrs, err}
		}
		first, moved := nameAnswer{addrs: loopback(1)}, nameAnswer{addrs: loopback(2)}
		require.ErrorContains(t, resolve().err, "lookup b.test: no answer yet")
		time.Sleep(10 * time.Second)
		server <- first
		time.Sleep(time.Second)

		start := time.Now()
		for range 3 {
			require.Equal(t, first, resolve(), "the slow look-up has finished, and the next one hangs")
		}
		require.Equal(t, freshTime, time.Since(start))
		time.Sleep(lookupTime)
		server <- nameAnswer{err: &net.DNSError{IsTemporary: true}}
		require.Equal(t, first, resolve(), "a failure changes nothing")
		server <- moved
		require.Equal(t, moved, resolve(), "a quick answer is used at once")
		gone := nameAnswer{err: &net.DNSError{IsNotFound: true}}
		server <- gone
		require.Equal(t, gone, resolve())
	})
}

func TestReconnectsWhileTheNameServerIsSilent(t *testing.T) {
	server := make(nameServer, 1)
	a, b := open(t, local, WithCluster("c"), server.option), open(t, local)
	in := member(t, b, "c", "B")
	addr := strings.Replace(b.Addr(), "127.0.0.1", "b.test", 1)
	unusable := net.IPAddr{IP: net.IP{1}} // fails without a packet, so the second address is tried
	server <- nameAnswer{addrs: append([]net.IPAddr{unusable}, loopback(1)...)}
	a.Send(addr, heartbeat(1))
	until(t, func() bool { return len(in.Messages()) == 1 }, "the first connection is made")
	a.Send(addr, bulk(1))
	until(t, func() bool { return len(in.Messages()) == 2 }, "the second one, without an answer")
}
