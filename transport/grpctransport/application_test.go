package grpctransport

import (
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/encoding"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/reflection"
	reflectionpb "google.golang.org/grpc/reflection/grpc_reflection_v1"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/jraft-go/jraft/internal/net/mesh/meshtest"
	"github.com/jraft-go/jraft/internal/test/launch"
)

// protoCodec replaces gRPC's codec through the older interface, as those of vtprotobuf and gogo do.
type protoCodec struct{}

func (protoCodec) Name() string                    { return "proto" }
func (protoCodec) Marshal(v any) ([]byte, error)   { return proto.Marshal(v.(proto.Message)) }
func (protoCodec) Unmarshal(b []byte, v any) error { return proto.Unmarshal(b, v.(proto.Message)) }

func TestHealthCheckWithTheApplicationsProtoCodec(t *testing.T) {
	// gRPC's registry of codecs is global, and has no lock. So replace the codec in a process of its own.
	const variable = "JRAFT_TEST_CODEC"
	if os.Getenv(variable) == "" {
		require.NoError(t, launch.Start(t, "test", launch.Rerun(t, variable+"=1")).Wait())
		return
	}
	encoding.RegisterCodec(protoCodec{})
	for _, b := range []*Transport{open(t, local), open(t, local, WithServer(applicationServer(t)))} {
		reply, err := watching(t, b.Addr(), 1).Check(t.Context(), &healthpb.HealthCheckRequest{Service: serviceName})
		require.NoError(t, err)
		require.Equal(t, healthpb.HealthCheckResponse_SERVING, reply.Status)
	}
}

func TestReflectionDescribesEveryService(t *testing.T) {
	s := applicationServer(t)
	reflection.Register(s)
	cc, err := dialPlain(open(t, local, WithServer(s)).Addr())
	require.NoError(t, err)
	defer cc.Close()
	stream, err := reflectionpb.NewServerReflectionClient(cc).ServerReflectionInfo(t.Context())
	require.NoError(t, err)
	require.Contains(t, s.GetServiceInfo(), serviceName)
	for name := range s.GetServiceInfo() {
		symbol := &reflectionpb.ServerReflectionRequest_FileContainingSymbol{FileContainingSymbol: name}
		require.NoError(t, stream.Send(&reflectionpb.ServerReflectionRequest{MessageRequest: symbol}))
		reply, err := stream.Recv()
		require.NoError(t, err)
		require.NotEmpty(t, reply.GetFileDescriptorResponse().GetFileDescriptorProto(), name)
	}
}

// The prefix is the one that the documentation of WithServer names.
func TestInterceptorCanExemptRaft(t *testing.T) {
	demandToken := func(srv any, stream grpc.ServerStream, info *grpc.StreamServerInfo, handler grpc.StreamHandler) error {
		if !strings.HasPrefix(info.FullMethod, "/jraft.Transport/") {
			return status.Error(codes.Unauthenticated, "no token")
		}
		return handler(srv, stream)
	}
	a, b := open(t, local, WithCluster("c")), open(t, local, WithServer(applicationServer(t, grpc.StreamInterceptor(demandToken))))
	meshtest.Serving(t, b, meshtest.ChunkOf(1))

	meshtest.Arrives(t, a, b.Addr(), meshtest.Member(t, b, "c", "B"))
	_, err := meshtest.Fetch(a, b.Addr())
	require.NoError(t, err)
}
