package mesh_test

import (
	"context"
	"io"
	"net"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/net/mesh"
	"github.com/jraft-go/jraft/internal/net/mesh/meshtest"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

func TestControlDoesNotWaitBehindCalls(t *testing.T) {
	slow.Test(t)
	onBoth(t, func(t *testing.T, via carrier) {
		a, b := via.open(t, local, mesh.WithCluster("c")), via.open(t, local)
		h := &slowHandler{rounds: make(chan uint64, 1)}
		require.NoError(t, b.Register(transport.Member{Cluster: "c", Group: "g", ID: "B"}, h))
		meshtest.Serving(t, b, meshtest.ChunkOf(1<<20))
		a.Send(b.Addr(), meshtest.Heartbeat(0))
		<-h.rounds
		ctx, stop := context.WithCancel(t.Context())
		var fetched atomic.Int64
		ended := make(chan struct{}, 4)
		for range cap(ended) {
			go func() {
				defer func() { ended <- struct{}{} }()
				r := meshtest.RequestTo("s")
				r.ReplyBuffer = make([]byte, 1<<20)
				for ctx.Err() == nil {
					if _, err := a.Call(ctx, b.Addr(), r); err == nil {
						fetched.Add(1)
					}
				}
			}()
		}
		meshtest.Until(t, func() bool { return fetched.Load() > 0 }, "chunks flow")
		var took []time.Duration
		round := uint64(0)
		for ; round < 30 || fetched.Load() < 64; round++ {
			start := time.Now()
			a.Send(b.Addr(), meshtest.Heartbeat(round))
			require.Equal(t, round, <-h.rounds)
			took = append(took, time.Since(start))
		}
		stop()
		for range cap(ended) {
			<-ended
		}
		slices.Sort(took) // the slowest tells more of the machine than of the transport
		median := took[len(took)/2]
		t.Logf("%d heartbeats: %v (median), %v at most, beside %d fetches of 1 MiB", round, median,
			took[len(took)-1], fetched.Load())
		require.Less(t, median, 100*time.Millisecond)
	})
}

func TestCallIsBounded(t *testing.T) {
	inMemory(t, func(t *testing.T, via carrier) {
		a := via.open(t, local, mesh.WithCluster("c"), mesh.WithMaxMessageBytes(1<<20))
		b := via.open(t, local, mesh.WithMaxMessageBytes(2<<20))
		meshtest.Serving(t, b, meshtest.ChunkOf(1<<20))
		require.Equal(t, 1<<20, a.MaxMessageBytes())
		reply, err := meshtest.Fetch(a, b.Addr())
		require.NoError(t, err)
		require.Len(t, reply, 1<<20)
		b.Unregister("s")
		meshtest.Serving(t, b, meshtest.ChunkOf(1<<20+1))
		_, err = meshtest.Fetch(a, b.Addr())
		require.ErrorContains(t, err, "larger than max", "of the asking side")
		b.Unregister("s")
		meshtest.Serving(t, b, meshtest.ChunkOf(2<<20+1))
		_, err = meshtest.Fetch(a, b.Addr())
		require.ErrorIs(t, err, raft.ErrTooLarge, "of the serving side")
	})
}

func TestCallToADeadPeerFailsFast(t *testing.T) {
	slow.Test(t)
	inMemory(t, func(t *testing.T, via carrier) {
		var off atomic.Bool
		dial := mesh.WithDialer(func(ctx context.Context, addr string) (net.Conn, error) {
			if addr == "silent:1" {
				return blackHole(ctx, addr)
			}
			c, err := via.dial(ctx, addr)
			return frozen{c, &off}, err
		})
		shorter := func(o *mesh.Options) {
			o.Times.Ping, o.Times.Silence = 20*time.Millisecond, 200*time.Millisecond
			o.Times.Connect = 200 * time.Millisecond
		}
		a, b := via.openWith(t, shorter, mesh.WithCluster("c"), dial), via.open(t, local)
		in := meshtest.Member(t, b, "c", "B")
		var hang atomic.Bool
		meshtest.Serving(t, b, func(ctx context.Context, _ *transport.Request) ([]byte, error) {
			if hang.Load() {
				<-ctx.Done()
			}
			return nil, ctx.Err()
		})
		meshtest.Arrives(t, a, b.Addr(), in)
		_, err := meshtest.Fetch(a, b.Addr())
		require.NoError(t, err)
		start := time.Now()
		off.Store(true)
		_, err = meshtest.Fetch(a, b.Addr())
		require.ErrorIs(t, err, transport.ErrUnreachable)
		require.ErrorIs(t, err, mesh.ErrSilent, "the control stream noticed")
		_, err = meshtest.Fetch(a, "silent:1")
		require.ErrorIs(t, err, transport.ErrUnreachable, "no handshake in the time allowed")
		require.Less(t, time.Since(start), 5*time.Second)

		off.Store(false)
		_, err = meshtest.Fetch(a, b.Addr())
		require.NoError(t, err, "over a new connection")
		a.mesh.Options().Times.Call = 50 * time.Millisecond
		hang.Store(true)
		_, err = meshtest.Fetch(a, b.Addr())
		require.ErrorIs(t, err, transport.ErrUnreachable)
		require.ErrorIs(t, err, mesh.ErrSilent, "each fetch has a time limit")
	})
}

func TestCallSaysWhetherItsConnectionBroke(t *testing.T) {
	onBoth(t, func(t *testing.T, via carrier) {
		var conn atomic.Pointer[net.Conn]
		var gone atomic.Bool
		dial := mesh.WithDialer(func(ctx context.Context, addr string) (net.Conn, error) {
			if gone.Load() {
				return nil, net.ErrClosed
			}
			c, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
			conn.Store(&c)
			return c, err
		})
		a, b := via.open(t, local, mesh.WithCluster("c"), dial), via.open(t, local)
		meshtest.Serving(t, b, func(context.Context, *transport.Request) ([]byte, error) {
			gone.Store(true)
			return nil, (*conn.Load()).Close()
		})
		_, err := meshtest.Fetch(a, b.Addr())
		require.ErrorIs(t, err, transport.ErrUnreachable)
		require.ErrorIs(t, err, io.ErrUnexpectedEOF)

		_, err = meshtest.Fetch(a, b.Addr())
		require.ErrorIs(t, err, transport.ErrUnreachable)
		require.NotErrorIs(t, err, io.ErrUnexpectedEOF)
	})
}

func TestCallConnectionsAreClosedWhenIdle(t *testing.T) {
	inMemory(t, func(t *testing.T, via carrier) {
		a := via.openWith(t, func(o *mesh.Options) { o.Times.Idle = 20 * time.Millisecond },
			mesh.WithCluster("c"))
		b := via.open(t, local)
		meshtest.Serving(t, b, meshtest.ChunkOf(10))
		for range 3 {
			_, err := meshtest.Fetch(a, b.Addr())
			require.NoError(t, err)
			meshtest.Until(t, func() bool { return a.mesh.IsIdle(b.Addr()) }, "the connection is closed")
		}
	})
}

func TestCallChecksCertificates(t *testing.T) {
	inMemory(t, func(t *testing.T, via carrier) {
		b := via.open(t, local, mesh.WithTLS(meshtest.TLS(t, "c", "B").Both()))
		meshtest.Serving(t, b, func(_ context.Context, r *transport.Request) ([]byte, error) {
			return []byte(r.From), nil
		})
		d := via.open(t, local, mesh.WithTLS(meshtest.TLS(t, "c", "D").Both()))
		meshtest.Serving(t, d, meshtest.ChunkOf(10))
		a := via.open(t, local, mesh.WithCluster("c"), mesh.WithTLS(meshtest.TLS(t, "c", "A").Both()))
		reply, err := meshtest.Fetch(a, b.Addr())
		require.NoError(t, err)
		require.Equal(t, "A", string(reply))
		r := meshtest.RequestTo("s")
		r.From = "F"
		_, err = a.Call(t.Context(), b.Addr(), r)
		require.ErrorIs(t, err, mesh.ErrIdentity, "the asking side is not who it says")
		require.ErrorContains(t, err, "certificate rejected by the peer: it does not name F")
		_, err = meshtest.Fetch(a, d.Addr())
		require.ErrorIs(t, err, mesh.ErrIdentity, "the serving side is not who was asked")
		foreigner := via.open(t, local, mesh.WithCluster("c"),
			mesh.WithTLS(meshtest.TLS(t, "d", "A").Both()))
		_, err = meshtest.Fetch(foreigner, b.Addr())
		require.ErrorIs(t, err, mesh.ErrIdentity)
		_, err = meshtest.Fetch(via.open(t, local, mesh.WithCluster("c")), b.Addr())
		require.ErrorIs(t, err, transport.ErrUnreachable, "no TLS at all")
		other := via.open(t, local, mesh.WithCluster("d"), mesh.WithTLS(meshtest.TLS(t, "c", "A").Both()))
		foreign := meshtest.RequestTo("s")
		foreign.Cluster = "d"
		_, err = other.Call(t.Context(), b.Addr(), foreign)
		require.ErrorIs(t, err, raft.ErrWrongCluster)
		_, err = meshtest.Fetch(via.open(t, local), b.Addr())
		require.ErrorIs(t, err, mesh.ErrNoCluster)
	})
}

func TestARestartedPeerIsReachedAtOnce(t *testing.T) {
	slow.Test(t)
	never := func(o *mesh.Options) {
		o.Times.BackoffMin, o.Times.BackoffMax = time.Hour,
			time.Hour
	}
	for name, wake := range map[string]func(t *testing.T, a, b *Transport, addr string){
		"it opens a stream": func(_ *testing.T, a, b *Transport, _ string) {
			answer := meshtest.Heartbeat(1)
			answer[0].From, answer[0].To = "B", "A"
			b.Send(a.Addr(), answer)
		},
		"it calls": func(t *testing.T, a, b *Transport, _ string) {
			r := meshtest.RequestTo("s")
			r.From, r.To = "B", "A"
			_, err := b.Call(t.Context(), a.Addr(), r)
			require.ErrorIs(t, err, transport.ErrNoMember)
		},
		"a member is registered here": func(t *testing.T, a, _ *Transport, _ string) {
			m := transport.Member{Cluster: "c", Group: "h", ID: "A"}
			require.NoError(t, a.Register(m, &meshtest.Inbox{}))
		},
		"a member is unregistered here": func(_ *testing.T, a, _ *Transport, _ string) {
			a.Unregister("g")
		},
	} {
		t.Run(name, func(t *testing.T) {
			inMemory(t, func(t *testing.T, via carrier) {
				a, b := via.openWith(t, never, mesh.WithCluster("c")), via.open(t, local)
				addr := b.Addr()
				meshtest.Member(t, a, "c", "A")
				require.NoError(t, b.Close())
				failed := func() bool {
					s := a.Stats().Peers[addr]
					return s.Failures >= 2 && !a.mesh.HasQueued(addr)
				}
				a.Send(addr, meshtest.Heartbeat(1))
				a.Send(addr, meshtest.Bulk(10))
				meshtest.Until(t, failed, "both streams fail")
				_, err := meshtest.Fetch(a, addr)
				require.ErrorIs(t, err, transport.ErrUnreachable)
				b = via.open(t, addr)
				in := meshtest.Member(t, b, "c", "B")
				meshtest.Serving(t, b, meshtest.ChunkOf(10))
				start := time.Now()
				a.Send(addr, meshtest.Heartbeat(1))
				wake(t, a, b, addr)
				meshtest.Until(t, func() bool {
					_, err := meshtest.Fetch(a, addr)
					return err == nil && len(in.Messages()) > 0
				}, "messages and fetches pass again")
				require.Less(t, time.Since(start), time.Second)
			})
		})
	}
}
