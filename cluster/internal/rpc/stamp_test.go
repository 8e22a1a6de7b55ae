package rpc

import (
	"context"
	"errors"
	"math/rand/v2"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

func stampedRequest(s stamp) []byte {
	return whole(kindRequest, 1, nil).append(s.append(appendHead(nil, "a:1")))
}

func TestGoldenStamp(t *testing.T) {
	want := stamp{link: 1 << 60, token: 1 << 50, number: 300, slot: 7}
	golden, err := os.ReadFile("testdata/v1/stamped-batch")
	require.NoError(t, err)
	require.Equal(t, golden, stampedRequest(want))
	b, err := decodeBatch(golden)
	require.NoError(t, err)
	got, err := decodeStamp(&b.frames[0])
	require.NoError(t, err)
	require.Equal(t, want, got)
}

// Batches are delivered again at any time, while the receiver restarts and forgets idle links.
func TestStampsAdmitEachBatchOnce(t *testing.T) {
	for seed := range uint64(50) {
		random := rand.New(rand.NewPCG(seed, 0))
		receiver := newStamps(random.Uint64())
		var sent [][]frame
		for number := range uint64(200) {
			b, err := decodeBatch(stampedRequest(stamp{
				link: random.Uint64N(3), token: receiver.token, number: number + 1,
				slot: byte(random.IntN(window)),
			}))
			require.NoError(t, err)
			require.NoError(t, receiver.admit("A", b.frames), "seed %d", seed)
			sent = append(sent, b.frames)
			switch random.IntN(20) {
			case 0:
				receiver = newStamps(random.Uint64())
			case 1, 2:
				for range tokenTicks - 2 + random.IntN(5) {
					receiver.tick()
				}
			}
			for _, again := range [][]frame{b.frames, sent[random.IntN(len(sent))]} {
				require.Error(t, receiver.admit("A", again), "seed %d", seed)
			}
		}
		for range tokenTicks + 1 {
			receiver.tick()
		}
		require.Empty(t, receiver.links)
	}
}

// proxy is a transport whose calls a test can change.
type proxy struct {
	transport.Transport
	call func(send func() ([]byte, error), b batch) ([]byte, error)
}

func (p *proxy) Call(_ context.Context, addr string, r *transport.Request) ([]byte, error) {
	kept := *r
	kept.Body = slices.Clone(r.Body)
	b, _ := decodeBatch(kept.Body)
	return p.call(func() ([]byte, error) {
		return p.Transport.Call(context.Background(), addr, &kept)
	}, b)
}

func counting(served *atomic.Int32) Service {
	return Service{Serve: func(_ context.Context, _ raft.PeerID, body []byte) ([]byte, error) {
		served.Add(1)
		return body, nil
	}}
}

func TestRepeatedBatchesAreAcceptedOnce(t *testing.T) {
	slow.Test(t)
	inPair(t, func(t *testing.T, net *transport.Network, _, _ *process) {
		var late sync.WaitGroup
		repeat := func(send func() ([]byte, error), _ batch) ([]byte, error) {
			for _, after := range []time.Duration{time.Second, time.Hour} {
				late.Go(func() { time.Sleep(after); _, _ = send() })
			}
			_, _ = send()
			return send()
		}
		c := start(t, &proxy{net.Transport("c:1"), repeat}, "C", time.Minute/4)
		d := start(t, &proxy{net.Transport("d:1"), repeat}, "D", time.Minute/4)
		var served atomic.Int32
		d.Handle("count", counting(&served))
		for _, size := range []int{0, 10, 300_000} {
			body := randomBytes(size)
			reply, err := c.Call(t.Context(), d.peer, "count", body)
			require.NoError(t, err)
			require.True(t, slices.Equal(body, reply))
		}
		time.Sleep(2 * time.Hour)
		late.Wait()
		require.EqualValues(t, 3, served.Load())
	})
}

func TestBatchIsRepeatedAfterARestart(t *testing.T) {
	for name, registered := range map[string]bool{"running": true, "starting": false} {
		t.Run(name, func(t *testing.T) {
			inPair(t, func(t *testing.T, net *transport.Network, _, b *process) {
				var served atomic.Int32
				b.Handle("count", counting(&served))
				net.SetLink("b:1", "c:1", transport.Link{DelayMin: oneWay, DelayMax: oneWay})
				tr := &proxy{net.Transport("c:1"), func(send func() ([]byte, error), all batch) ([]byte,
					error) {
					if _, found := all.find(kindRequest); found {
						go send()
						time.Sleep(oneWay / 2)
						b.kill()
						again := net.Transport("b:1")
						t.Cleanup(func() { _ = again.Close() })
						if registered {
							start(t, again, "B", patience).Handle("count", counting(&served))
						}
					}
					return send()
				}}
				require.ErrorIs(t, <-start(t, tr, "C", patience).beginCall(t.Context(), b, "count"),
					ErrNoAnswer)
				require.EqualValues(t, 1, served.Load())
			})
		})
	}
}

func TestPeerThatHasRestartedUnnoticedServes(t *testing.T) {
	inPair(t, func(t *testing.T, net *transport.Network, a, b *process) {
		b.kill()
		b = start(t, net.Transport("b:1"), "B", patience)
		time.Sleep(2 * oneWay)
		require.NoError(t, <-a.beginCall(t.Context(), b, "echo"))
	})
}

func TestBatchWithoutAStampIsRefused(t *testing.T) {
	s := newStamps(1)
	require.ErrorIs(t, s.admit("A", nil), raft.ErrCorrupt)
	require.ErrorIs(t, s.admit("A", []frame{whole(kindRequest, 1, nil)}), raft.ErrCorrupt)
}

// A firewall lets one process connect to the other, but not the reverse.
func TestPeerThatCannotReplyIsReported(t *testing.T) {
	inPair(t, func(t *testing.T, net *transport.Network, a, _ *process) {
		var open atomic.Bool
		c := start(t, &proxy{net.Transport("c:1"), func(send func() ([]byte, error), _ batch) ([]byte,
			error) {
			if !open.Load() {
				return nil, errors.New("connection refused")
			}
			return send()
		}}, "C", patience)
		require.ErrorIs(t, <-a.beginCall(t.Context(), c, "echo"), ErrInterrupted)
		for range 30 {
			require.ErrorIs(t, a.Trouble(c.peer, nil), errOneWay)
			time.Sleep(10 * patience)
		}
		open.Store(true)
		a.Silent(c.peer)
		time.Sleep(oneWay)
		require.NoError(t, a.Trouble(c.peer, nil))
	})
}

// B has only replied so far, so it has not kept checking the link.
func TestFirstRequestDoesNotTrustAnOldAcknowledgement(t *testing.T) {
	inPair(t, func(t *testing.T, net *transport.Network, a, b *process) {
		setLinks(net, transport.Link{Cut: true})
		time.Sleep(3 * patience)
		require.ErrorIs(t, <-b.beginCall(t.Context(), a, "echo"), ErrNotServed)
	})
}
