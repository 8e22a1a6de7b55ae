package grpctransport

import (
	"bytes"
	"crypto/tls"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/net/mesh/meshtest"
)

// attack is what somebody who reaches the port can do. It returns once it has done its worst, with
// what it holds open; an error means that the other side has had enough.
type attack struct {
	name string
	// what it costs at most in memory, MiB, from a unknown and from a member
	unknown, member int
	do              func(dial func(window uint32) (*rawHTTP2, error)) error
}

const healthCheck = "/grpc.health.v1.Health/Check"

func attacks(t testing.TB) []attack {
	type dial = func(uint32) (*rawHTTP2, error)
	request := fetchRequest(t)
	return []attack{
		{"connections that fall silent", 64, 64, func(dial dial) error {
			for range 400 {
				if _, err := dial(0); err != nil {
					return err
				}
			}
			return nil
		}},
		{"headers of one byte each", 64, 64, func(dial dial) error {
			c, err := dial(0)
			if err != nil {
				return err
			}
			for range 30 {
				// One header that is put into the table, then its index, again and again.
				block := append(headerBlock(healthCheck), 0x40, 1, 'a', 0)
				block = append(block, bytes.Repeat([]byte{0x80 | 62}, 500_000)...)
				kind, id := byte(frameHeaders), c.next
				c.next += 2
				for len(block) > 0 {
					n, flags := min(len(block), 16<<10), byte(0)
					if n == len(block) {
						flags = flagEndHeaders
					}
					if err := c.frame(kind, flags, id, block[:n]); err != nil {
						return err
					}
					kind, block = frameContinuation, block[n:]
				}
			}
			return nil
		}},
		{"messages that lack their end", 64, 256, func(dial dial) error {
			part := messageOf(make([]byte, 7<<20), 8<<20)
			var last error
			for range 10 { // connections, each as much as it is allowed
				c, err := dial(0)
				if err != nil {
					return err
				}
				for i := 0; i < 4 && err == nil; i++ {
					var id uint32
					id, err = c.open(streamMethod, knowsCluster...)
					if err == nil && i == 0 {
						err = c.answered() // a member may have more under way from now on
					}
					if err == nil {
						err = c.data(id, part, 0)
					}
				}
				last = err
			}
			return last
		}},
		{"messages in pieces of a byte", 64, 128, func(dial dial) error {
			c, err := dial(0)
			if err != nil {
				return err
			}
			id, err := c.open(streamMethod, knowsCluster...)
			if err == nil {
				err = c.answered()
			}
			if err == nil {
				err = c.data(id, messageOf(nil, 8<<20), 0)
			}
			pieces := bytes.Repeat([]byte{0, 0, 1, frameData, 0, 0, 0, 0, byte(id), 1}, 10_000)
			for i := 0; i < 150 && err == nil; i++ {
				_, err = c.Write(pieces)
				c.sent.Add(int64(len(pieces)))
			}
			return err
		}},
		{"replies that are not read", 64, 128, func(dial dial) error {
			c, err := dial(0)
			if err != nil {
				return err
			}
			for range 60 {
				id, err := c.open(callMethod, knowsCluster...)
				if err != nil {
					return err
				}
				if err := c.data(id, request, flagEndStream); err != nil {
					return err
				}
			}
			for range 60 { // each has been refused, or the reply waits
				if err := c.answered(); err != nil {
					return err
				}
			}
			return nil
		}},
		{"streams begun and reset", 64, 64, func(dial dial) error {
			var last error
			for range 10 { // connections, each until it is closed
				c, err := dial(0)
				if err != nil {
					return err
				}
				for i := 0; i < 100_000 && err == nil; i++ {
					var id uint32
					if id, err = c.open(healthCheck); err == nil {
						err = c.frame(frameReset, 0, id, []byte{0, 0, 0, 8})
					}
				}
				last = err
			}
			return last
		}},
	}
}

// TestLongAttacks: unknown clients and members attack a member, which must continue to answer
// another one. It logs what the attacks cost:
//
//	JRAFT_LONG=1 go test ./transport/grpctransport -run TestLongAttacks -v
func TestLongAttacks(t *testing.T) {
	if os.Getenv("JRAFT_LONG") != "1" {
		t.Skip("keeps a processor busy for seconds: set JRAFT_LONG=1")
	}
	none := meshtest.TLS(t, "c", "E").Client
	none.Certificates = nil
	for _, by := range []struct {
		name   string
		member bool
		config *tls.Config // nil: no TLS
	}{
		{"without TLS", true, nil},
		{"no certificate", false, none},
		{"certificate of no member", false, meshtest.TLS(t, "c").Client},
		{"certificate of a member", true, meshtest.TLS(t, "c", "E").Client},
	} {
		for _, attack := range attacks(t) {
			t.Run(by.name+"/"+attack.name, func(t *testing.T) {
				p := newPair(t, by.config != nil, 0)
				p.trip(t)
				before := p.b.usage(t)
				var mu sync.Mutex
				var held []net.Conn
				var sent atomic.Int64
				done := make(chan error, 1)
				go func() {
					done <- attack.do(func(window uint32) (*rawHTTP2, error) {
						c, err := dialHTTP2(p.b.addr, by.config, window)
						if err == nil {
							c.sent = &sent
							mu.Lock()
							held = append(held, c)
							mu.Unlock()
						}
						return c, err
					})
				}()
				var slowest time.Duration
				var err error
				for under := true; under; {
					select {
					case err = <-done:
						under = false
					default:
					}
					slowest = max(slowest, p.trip(t))
				}
				after := p.b.usage(t)
				most := attack.unknown
				if by.member {
					most = attack.member
				}
				t.Logf("%6.1f MB sent: %4d MiB, %5d ms of CPU, slowest answer %v; %v", float64(sent.Load())/1e6,
					after.peak-before.peak, (after.cpu - before.cpu).Milliseconds(),
					slowest.Round(time.Millisecond), err)
				require.LessOrEqual(t, after.peak-before.peak, most*raceFactor, "MiB")
				for _, c := range held {
					_ = c.Close()
				}
			})
		}
	}
}
