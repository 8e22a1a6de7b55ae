package mesh

import (
	"context"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

// NameServer answers a look-up when the test sends it an answer.
type NameServer chan NameAnswer

type NameAnswer struct {
	Addrs []net.IPAddr
	err   error
}

func (s NameServer) Option(o *Options) {
	o.lookup = func(ctx context.Context, _ string) ([]net.IPAddr, error) {
		select {
		case a := <-s:
			return a.Addrs, a.err
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

func loopback(last byte) []net.IPAddr { return []net.IPAddr{{IP: net.IPv4(127, 0, 0, last)}} }

func TestResolverReturnsNewestKnownAddresses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := make(NameServer, 1)
		tr := withoutCarrier(t)
		server.Option(tr.o)
		var r resolver
		resolve := func() NameAnswer {
			addrs, err := r.resolve(t.Context(), tr, "b.test")
			return NameAnswer{addrs, err}
		}
		first, moved := NameAnswer{Addrs: loopback(1)}, NameAnswer{Addrs: loopback(2)}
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
		server <- NameAnswer{err: &net.DNSError{IsTemporary: true}}
		require.Equal(t, first, resolve(), "a failure changes nothing")
		server <- moved
		require.Equal(t, moved, resolve(), "a quick answer is used at once")
		gone := NameAnswer{err: &net.DNSError{IsNotFound: true}}
		server <- gone
		require.Equal(t, gone, resolve())
	})
}
