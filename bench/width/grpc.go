//go:build !older

package main

import (
	"context"
	"crypto/rand"
	"net"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/jraft-go/jraft/client/grpcclient"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/service/grpcservice"
)

// This file has the rows of the packages grpcservice and grpcclient. The group has three members, and no TLS. The baseline is a
// plain connection to a plain gRPC server on the leader, with the same handlers.

// serveGRPC returns the address of a server for the member. A bare server adds the key to a keyed write itself.
func serveGRPC(server *grpc.Server, n *node.Node, isBare bool) string {
	description := &grpc.ServiceDesc{ServiceName: "width.Store"}
	for _, name := range []string{"Read", "Write", "KeyedWrite"} {
		info := &grpc.UnaryServerInfo{FullMethod: "/width.Store/" + name}
		handle := func(ctx context.Context, request any) (any, error) {
			if name == "Read" {
				index, err := n.Read(ctx)
				return wrapperspb.UInt64(uint64(index)), err
			}
			var opts []node.ApplyOption
			if name == "KeyedWrite" && isBare {
				opts = append(opts, node.OnceByKey(rand.Text(), time.Now().Add(time.Minute)))
			}
			result, err := n.Apply(ctx, request.(*wrapperspb.BytesValue).Value, opts...)
			return wrapperspb.UInt64(uint64(result.Index)), err
		}
		description.Methods = append(description.Methods, grpc.MethodDesc{MethodName: name,
			Handler: func(_ any, ctx context.Context, decode func(any) error, intercept grpc.UnaryServerInterceptor) (any, error) {
				request := new(wrapperspb.BytesValue)
				check(decode(request))
				if intercept == nil {
					return handle(ctx, request)
				}
				return intercept(ctx, request, info, handle)
			}})
	}
	server.RegisterService(description, nil)
	listener := must(net.Listen("tcp", "127.0.0.1:0"))
	go func() { check(server.Serve(listener)) }()
	return listener.Addr().String()
}

func grpcCalls(method string) func(count int) (feature, baseline load) {
	return func(count int) (feature, baseline load) {
		members := start(3, newCounter)
		var addrs []string
		for _, n := range members {
			server := grpcservice.NewServer()
			server.Attach(n)
			addrs = append(addrs, serveGRPC(server.Server, n, false))
		}
		plain := grpc.WithTransportCredentials(insecure.NewCredentials())
		calls := func(conn *grpc.ClientConn) load {
			return callers(count, func(int, int) {
				limited, cancel := context.WithTimeout(ctx, time.Minute)
				defer cancel()
				check(conn.Invoke(limited, "/width.Store/"+method, wrapperspb.Bytes(command), new(wrapperspb.UInt64Value)))
			})
		}
		return calls(must(grpcclient.New(addrs, plain))),
			calls(must(grpc.NewClient("passthrough:///"+serveGRPC(grpc.NewServer(), members[0], true), plain)))
	}
}
