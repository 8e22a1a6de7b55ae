package mesh_test

import (
	"bytes"
	"reflect"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/internal/net/mesh"
	"github.com/jraft-go/jraft/internal/net/mesh/meshtest"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// receiverFunc is a handler that calls a function for each batch.
type receiverFunc func([]raft.Message)

func (f receiverFunc) Receive(msgs []raft.Message) { f(msgs) }

// roundTrips returns a function that sends a heartbeat and waits for its reply.
func (via carrier) roundTrips(t testing.TB, opts ...mesh.Option) func() {
	a, b := via.open(t, local, opts...), via.open(t, local, opts...)
	ask := meshtest.Heartbeat(1)
	answer := []raft.Message{meshtest.MessageTo("g", &message.HeartbeatReply{Round: 1})}
	answer[0].From, answer[0].To = "B", "A"
	back := make(chan struct{}, 1)
	require.NoError(t, a.Register(transport.Member{Cluster: "c", Group: "g", ID: "A"},
		receiverFunc(func([]raft.Message) { back <- struct{}{} })))
	require.NoError(t, b.Register(transport.Member{Cluster: "c", Group: "g", ID: "B"},
		receiverFunc(func([]raft.Message) { b.Send(a.Addr(), answer) })))
	return func() {
		a.Send(b.Addr(), ask)
		<-back
	}
}

func TestAHeartbeatOverTCPAllocatesLittle(t *testing.T) {
	// Two bodies. Under the race detector, pools lose some of their buffers.
	require.LessOrEqual(t, testing.AllocsPerRun(500, overTCP.roundTrips(t)), 4.0)
}

// mixedAppends returns messages whose entries are of sizes around the limits of inserts, pieces and buffers.
func mixedAppends() (msgs []raft.Message) {
	noise := meshtest.Noise(3<<20 + 100)
	for _, sizes := range [][]int{
		{4 << 10}, {4<<10 - 1, 4 << 10, 1, 16 << 10, 16 << 10, 7}, {mesh.LargeBytes, 128 << 10}, {9}, {3 << 20},
		slices.Repeat([]int{4 << 10, 100}, 600), {1 << 20, 1},
	} {
		var entries []raft.Entry
		for i, size := range sizes {
			e, _ := raft.MakeEntry(nil, 7, raft.Index(i+1), raft.EntryCommand, noise[i%100:][:size])
			entries = append(entries, e)
		}
		msgs = append(msgs, meshtest.MessageTo("g", &message.AppendEntries{Entries: entries}))
	}
	return msgs
}

func TestEntriesOfMixedSizesArriveIntact(t *testing.T) {
	msgs := mixedAppends()
	test := func(t *testing.T, via carrier) {
		secure := mesh.WithTLS(meshtest.TLS(t, "c", "A", "B").Both())
		for _, opts := range [][]mesh.Option{nil, {secure}} {
			a, b := via.open(t, local, append(opts, mesh.WithCluster("c"))...), via.open(t, local, opts...)
			in := meshtest.Member(t, b, "c", "B")
			a.Send(b.Addr(), msgs)
			meshtest.Until(t, func() bool { return len(in.Messages()) == len(msgs) }, "all arrive")
			require.True(t, reflect.DeepEqual(msgs, in.Messages()))
		}
	}
	t.Run("sockets", func(t *testing.T) { onBoth(t, test) })
	t.Run("other connections", func(t *testing.T) { inMemory(t, test) })
}

func TestLargeEntriesAreInsertedWithoutACopy(t *testing.T) {
	f := mesh.Outgoing{Msgs: mixedAppends()}
	want := []byte{mesh.FrameVersion, 0}
	for i := range f.Msgs {
		want = append(want, meshtest.Prefixed(transport.Encode(nil, &f.Msgs[i]))...)
	}

	var inserts []mesh.Insert
	around := f.AppendAround(nil, &inserts)

	require.Same(t, &message.EntriesOf(f.Msgs[0].Body)[0].Data[0], &inserts[0].Data[0])
	require.Equal(t, len(want)-f.InsertedBytes(), len(around))
	var got []byte
	from := 0
	for _, insert := range inserts {
		got, from = append(append(got, around[from:insert.At]...), insert.Data...), insert.At
	}
	require.True(t, bytes.Equal(want, append(got, around[from:]...)))
}

func BenchmarkRoundTrip(b *testing.B) {
	secure := mesh.WithTLS(meshtest.TLS(b, "c", "A", "B").Both())
	for _, via := range carriers {
		for i, opts := range [][]mesh.Option{nil, {secure}} {
			b.Run(via.name+[]string{"", "+tls"}[i], func(b *testing.B) {
				trip := via.roundTrips(b, opts...)
				trip()
				b.ReportAllocs()
				for b.Loop() {
					trip()
				}
			})
		}
	}
}

// The receiver reads nothing until all is sent, which is more than the sockets hold. So a write by
// the caller of Send is cut short, and the lane's goroutine has to go on with it.
func TestAFullSocketBlocksNoSenderAndLosesNothing(t *testing.T) {
	slow.Test(t)
	const senders, each = 4, 200
	patient := func(o *mesh.Options) { o.Times.Silence = time.Minute }
	secure := mesh.WithTLS(meshtest.TLS(t, "c", "A", "B").Both())
	onBoth(t, func(t *testing.T, via carrier) {
		for _, opts := range [][]mesh.Option{nil, {secure}} {
			a := via.openWith(t, patient, append(opts, mesh.WithCluster("c"))...)
			b, in := via.open(t, local, opts...), new(meshtest.Inbox)
			var sending sync.WaitGroup
			sent := make(chan struct{})
			require.NoError(t, b.Register(transport.Member{Cluster: "c", Group: "g", ID: "B"},
				receiverFunc(func(msgs []raft.Message) {
					in.Receive(msgs)
					<-sent
				})))
			send := func(sender, n uint64) {
				commands := []message.Command{{Data: make([]byte, 12_345)}}
				for seq := range n {
					body := &message.Propose{Sender: sender, Seq: seq + 1, Commands: commands}
					a.Send(b.Addr(), []raft.Message{meshtest.MessageTo("g", body)})
				}
			}
			send(100, 1)
			meshtest.Until(t, func() bool { return len(in.Messages()) == 1 }, "the stream is open")
			send(101, senders*each)
			close(sent)
			for sender := range uint64(senders) {
				sending.Go(func() { send(sender+1, each) })
			}
			sending.Wait()
			meshtest.Until(t, func() bool { return len(in.Messages()) == 1+2*senders*each }, "all arrive")
			last := make(map[uint64]uint64)
			for _, m := range in.Messages() {
				p := m.Body.(*message.Propose)
				last[p.Sender]++
				require.Equal(t, last[p.Sender], p.Seq)
			}
		}
	})
}
