package transporttest_test

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
	"github.com/jraft-go/jraft/transport/transporttest"
)

// The example can't run by itself, so this does what it shows.
func TestExample(t *testing.T) {
	network, opened := transport.NewNetwork(1), 0
	transporttest.Run(t, func(*testing.T) transport.Transport {
		opened++
		return network.Transport(fmt.Sprint("peer", opened))
	})
}

// duplicating delivers each message twice.
type duplicating struct{ transport.Transport }

func (d duplicating) Send(addr string, msgs []raft.Message) {
	d.Transport.Send(addr, append(msgs[:len(msgs):len(msgs)], msgs...))
}

// sized has another limit for replies than the network below it.
type sized struct {
	transport.Transport
	limit int
}

func (s sized) MaxMessageBytes() int { return s.limit }

func (s sized) Call(ctx context.Context, addr string, r *transport.Request) ([]byte, error) {
	reply, err := s.Transport.Call(ctx, addr, r)
	if len(reply) > s.limit {
		return nil, raft.ErrTooLarge
	}
	if errors.Is(err, raft.ErrTooLarge) && len(r.Body) <= transport.MaxRequestBytes && s.limit > s.Transport.MaxMessageBytes() {
		return nil, nil // This transport would have carried the reply.
	}
	return reply, err
}

func TestRunAcceptsWhatTheInterfaceAllows(t *testing.T) {
	slow.Test(t)
	for name, wrap := range map[string]func(transport.Transport) transport.Transport{
		"duplicates":    func(below transport.Transport) transport.Transport { return duplicating{below} },
		"a small limit": func(below transport.Transport) transport.Transport { return sized{below, 1<<20 + 1<<10} },
		"a large limit": func(below transport.Transport) transport.Transport { return sized{below, 1 << 30} },
	} {
		t.Run(name, func(t *testing.T) {
			network, opened := transport.NewNetwork(1), 0
			transporttest.Run(t, func(*testing.T) transport.Transport {
				opened++
				return wrap(network.Transport(fmt.Sprint("peer", opened)))
			})
		})
	}
}
