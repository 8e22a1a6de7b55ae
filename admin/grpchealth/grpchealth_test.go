package grpchealth_test

import (
	"context"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/health"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/resolver"
	"google.golang.org/grpc/resolver/manual"
	"google.golang.org/grpc/test/bufconn"

	"github.com/jraft-go/jraft/admin/grpchealth"
	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/internal/test/logtest"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

type machine struct{}

func (machine) Apply(raft.Entry) any             { return nil }
func (machine) Snapshot() (fsm.Saver, error)     { return fsm.Bytes(nil), nil }
func (machine) Restore(fsm.SnapshotReader) error { return nil }

// serve starts a gRPC server in memory for a member. The header of each reply names the member.
func serve(t *testing.T, n *node.Node) *bufconn.Listener {
	sign := func(ctx context.Context, request any, _ *grpc.UnaryServerInfo, next grpc.UnaryHandler) (any, error) {
		if err := grpc.SetHeader(ctx, metadata.Pairs("member", string(n.Status().ID))); err != nil {
			return nil, err
		}
		return next(ctx, request)
	}
	server, h, listener := grpc.NewServer(grpc.UnaryInterceptor(sign)), health.NewServer(), bufconn.Listen(64<<10)
	healthpb.RegisterHealthServer(server, h)
	go func() { _ = server.Serve(listener) }()
	t.Cleanup(server.Stop)
	go grpchealth.PublishLeader(t.Context(), n, h)
	return listener
}

func TestClientsFollowTheLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := transport.NewNetwork(1)
		peers := []raft.Peer{{ID: "n1", Addr: "n1:1"}, {ID: "n2", Addr: "n2:1"}, {ID: "n3", Addr: "n3:1"}}
		nodes, listeners := map[raft.PeerID]*node.Node{}, map[string]*bufconn.Listener{}
		var all []resolver.Address
		for _, p := range peers {
			tr := network.Transport(p.Addr)
			t.Cleanup(func() { _ = tr.Close() })
			n, err := node.Start(node.Options{
				ID: p.ID, Dir: t.TempDir(), Peers: peers, StateMachine: machine{}, Transport: tr, Logger: logtest.Logger(t),
			})
			require.NoError(t, err)
			t.Cleanup(func() { _ = n.Stop(context.Background()) })
			nodes[p.ID], listeners[p.Addr] = n, serve(t, n)
			all = append(all, resolver.Address{Addr: p.Addr})
		}

		r := manual.NewBuilderWithScheme("members")
		r.InitialState(resolver.State{Addresses: all})
		dial := func(ctx context.Context, addr string) (net.Conn, error) { return listeners[addr].DialContext(ctx) }
		client, err := grpc.NewClient("members:///", grpc.WithResolvers(r), grpc.WithContextDialer(dial),
			grpc.WithTransportCredentials(insecure.NewCredentials()),
			grpc.WithDefaultServiceConfig(`{"loadBalancingConfig": [{"round_robin": {}}],
				"healthCheckConfig": {"serviceName": "raft.leader/default"}}`))
		require.NoError(t, err)
		defer client.Close()
		client.Connect()
		// callsReachTheLeader waits until the group and the client have settled, and returns the leader.
		callsReachTheLeader := func() raft.PeerID {
			synctest.Sleep(5 * time.Second)
			leader := nodes["n1"].Status().Leader.ID
			for range peers { // once may be chance
				var header metadata.MD
				_, err := healthpb.NewHealthClient(client).Check(t.Context(), &healthpb.HealthCheckRequest{},
					grpc.Header(&header))
				require.NoError(t, err)
				require.Equal(t, []string{string(leader)}, header.Get("member"))
			}
			return leader
		}

		first := callsReachTheLeader()
		_, err = nodes["n1"].TransferLeadership(t.Context(), "")
		require.NoError(t, err)
		require.NotEqual(t, first, callsReachTheLeader())
	})
}
