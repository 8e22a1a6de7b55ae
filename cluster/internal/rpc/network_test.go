package rpc

import (
	"bytes"
	"context"
	"crypto/tls"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/net/mesh/meshtest"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
	"github.com/jraft-go/jraft/transport/grpctransport"
	"github.com/jraft-go/jraft/transport/tcptransport"
)

// starter starts a process whose certificate is from that authority, and has that name.
type starter func(id raft.PeerID, ca *tls.Certificate, name string) *process

// onSockets runs a test on both network transports, with mutual TLS.
func onSockets(t *testing.T, test func(t *testing.T, ca *tls.Certificate, start starter)) {
	for name, listen := range map[string]func(meshtest.Configs) (transport.Transport, error){
		"tcp": func(c meshtest.Configs) (transport.Transport, error) {
			return tcptransport.Listen("127.0.0.1:0", tcptransport.WithTLS(c.Both()),
				tcptransport.WithLogger(nil))
		},
		"grpc": func(c meshtest.Configs) (transport.Transport, error) {
			return grpctransport.Listen("127.0.0.1:0", grpctransport.WithTLS(c.Both()),
				grpctransport.WithLogger(nil))
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			ca := meshtest.NewAuthority(t)
			test(t, &ca, func(id raft.PeerID, signer *tls.Certificate, name string) *process {
				own := meshtest.Issue(t, signer, time.Now().Add(time.Hour), name)
				tr, err := listen(meshtest.ConfigsOf(own, &ca))
				require.NoError(t, err)
				return start(t, tr, id, 20*time.Second)
			})
		})
	}
}

func TestOverSockets(t *testing.T) {
	slow.Test(t)
	onSockets(t, func(t *testing.T, ca *tls.Certificate, start starter) {
		a, b := start("A", ca, "raft://c/A"), start("B", ca, "raft://c/B")
		var callers sync.WaitGroup
		for n := range 500 {
			callers.Go(func() {
				body := randomBytes(n + n/499*(9<<20)) // the last is larger than any message
				reply, err := a.Call(t.Context(), b.peer, "echo", body)
				assert.NoError(t, err)
				assert.True(t, bytes.Equal(body, reply))
			})
		}
		callers.Wait()
	})
}

func TestWaitingRequestsDoNotBlockRaftTraffic(t *testing.T) {
	slow.Test(t)
	onSockets(t, func(t *testing.T, ca *tls.Certificate, start starter) {
		a, b := start("A", ca, "raft://c/A"), start("B", ca, "raft://c/B")
		meshtest.Serving(t, b.opts.Transport, meshtest.ChunkOf(1))
		const many = 2000 // more than a process serves of any kind of call
		ctx, cancel := context.WithCancel(t.Context())
		defer meshtest.Until(t, func() bool { return b.waiting.Load() == 0 }, "all have ended")
		defer cancel()
		for range many {
			a.beginCall(ctx, b, "wait")
		}
		meshtest.Until(t, func() bool { return b.waiting.Load() == many }, "all are being served")
		for _, kind := range []transport.RequestKind{transport.SnapshotRequest, transport.AdminRequest} {
			r := meshtest.RequestTo("s")
			r.Kind = kind
			_, err := a.opts.Transport.Call(t.Context(), b.peer.Addr, r)
			require.NoError(t, err)
		}
	})
}

func TestWrongCertificates(t *testing.T) {
	onSockets(t, func(t *testing.T, ca *tls.Certificate, start starter) {
		var served atomic.Int32
		count := Service{Serve: func(context.Context, raft.PeerID, []byte) ([]byte, error) {
			served.Add(1)
			return nil, nil
		}}
		other := meshtest.NewAuthority(t)
		b := start("B", ca, "raft://c/B")
		b.Handle("count", count)
		for name, wrong := range map[string]*process{
			"of another process":   start("A", ca, "raft://c/X"),
			"of another cluster":   start("A", ca, "raft://other/A"),
			"of another authority": start("A", &other, "raft://c/A"),
		} {
			wrong.Handle("count", count)
			require.ErrorIs(t, <-wrong.beginCall(t.Context(), b, "count"), ErrNotServed, name)
			require.ErrorIs(t, <-b.beginCall(t.Context(), wrong, "count"), ErrNotServed, name)
		}
		require.Zero(t, served.Load())
		require.NoError(t, <-start("A", ca, "raft://c/A").beginCall(t.Context(), b, "count"))
	})
}
