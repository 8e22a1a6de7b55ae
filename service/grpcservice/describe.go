package grpcservice

import (
	"context"
	"encoding/json"
	"strconv"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/known/emptypb"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/jraft-go/jraft/internal/handle"
	"github.com/jraft-go/jraft/internal/net/grpcwire"
	"github.com/jraft-go/jraft/node"
)

// A member that is behind by behindLag asks clients to prefer others, after it has had behindPatience to catch up.
const behindLag, behindPatience = 2 * time.Second, 100 * time.Millisecond

// registerDescriptor adds the service to protobuf's global registry, because tools such as grpcurl fail on a service that
// reflection lists without a descriptor.
var registerDescriptor = sync.OnceValue(func() error {
	file, err := protodesc.NewFile(&descriptorpb.FileDescriptorProto{
		Name: new("jraft/member.proto"), Package: new("jraft"), Syntax: new("proto3"),
		Dependency: []string{"google/protobuf/empty.proto", "google/protobuf/wrappers.proto"},
		Service: []*descriptorpb.ServiceDescriptorProto{{Name: new("Member"), Method: []*descriptorpb.MethodDescriptorProto{
			{Name: new("Describe"), InputType: new(".google.protobuf.Empty"), OutputType: new(".google.protobuf.BytesValue")},
		}}},
	}, protoregistry.GlobalFiles)
	if err != nil {
		return err
	}
	return protoregistry.GlobalFiles.RegisterFile(file)
})

func (s *Server) registerDescribe() {
	_ = registerDescriptor() // only reflection needs the descriptor
	describe := func(ctx context.Context, _ any) (any, error) {
		text, err := json.Marshal(s.describe(ctx))
		return wrapperspb.Bytes(text), err
	}
	s.RegisterService(&grpc.ServiceDesc{ServiceName: grpcwire.Service, Methods: []grpc.MethodDesc{{
		MethodName: "Describe",
		Handler: func(_ any, ctx context.Context, decode func(any) error, intercept grpc.UnaryServerInterceptor) (any, error) {
			request := new(emptypb.Empty)
			if err := decode(request); err != nil {
				return nil, err
			}
			return intercept(ctx, request, &grpc.UnaryServerInfo{Server: s, FullMethod: grpcwire.DescribeMethod}, describe)
		},
	}}}, nil)
}

func (s *Server) describe(ctx context.Context) grpcwire.Description {
	n := s.attached()
	if n == nil {
		return grpcwire.Description{}
	}
	trouble := handle.Open(n).AwaitKeepsUp(ctx, behindLag, behindPatience)
	status := n.Status()
	c := status.Configuration
	d := grpcwire.Description{Group: status.Cluster + "/" + string(status.Group), Now: n.Now(),
		IsReady: trouble == nil && !c.IsWitness(status.ID), IsLeader: status.Role == node.Leader}
	switch v := handle.Open(n).View(); {
	case v.Configuration.Life != 0 && !v.Tentative:
		d.Life = strconv.FormatUint(v.Configuration.Life, 16)
	case v.Configuration.Life == 0 && trouble == nil:
		d.Life = grpcwire.NoLife
	}
	if trouble != nil {
		d.Trouble = trouble.Error()
	}
	if !d.IsReady {
		return d // its list may be outdated
	}
	for _, member := range c.Descriptions {
		if _, isMember := c.Peer(member.ID); isMember && !c.IsWitness(member.ID) && member.Labels[AddrLabel] != "" {
			d.Members = append(d.Members, member.Labels[AddrLabel])
		}
	}
	return d
}
