// Package grpchealth lets gRPC clients find the leader of a group by themselves.
package grpchealth

import (
	"context"

	"google.golang.org/grpc/health"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"

	"github.com/jraft-go/jraft/node"
)

// PublishLeader makes the health service of a gRPC server say whether the member beside it leads:
// the name raft.leader/<group> is serving on the leader, and on no other member. It returns when
// ctx or the member ends:
//
//	h := health.NewServer()
//	healthpb.RegisterHealthServer(server, h) // before grpctransport.Listen gets the server
//	...
//	go grpchealth.PublishLeader(ctx, n, h)
//
// Then gRPC clients follow the leader without code for it. They need the addresses of all members,
// the import of google.golang.org/grpc/health, and the service config
//
//	{"loadBalancingConfig": [{"round_robin": {}}],
//	 "healthCheckConfig": {"serviceName": "raft.leader/default"}}
//
// Calls with grpc.WaitForReady(true) wait while there is no leader. Two members may be serving when
// leadership changes. No answer is wrong because of that, since every member takes commands and reads.
//
// But a leader that is frozen, or cut off from a client, can't tell the client that it no longer leads, and calls to it
// hang. So give clients grpc.WithKeepaliveParams, and a deadline for each attempt. Go clients should use
// package grpcclient instead, which needs none of this.
func PublishLeader(ctx context.Context, n *node.Node, h *health.Server) {
	service := "raft.leader/" + string(n.Status().Group)
	defer h.SetServingStatus(service, healthpb.HealthCheckResponse_NOT_SERVING)
	for e := range n.Events(ctx) {
		status := healthpb.HealthCheckResponse_NOT_SERVING
		if e.Status.Role == node.Leader {
			status = healthpb.HealthCheckResponse_SERVING
		}
		h.SetServingStatus(service, status)
	}
}
