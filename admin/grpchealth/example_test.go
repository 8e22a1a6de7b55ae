package grpchealth_test

import (
	"context"
	"fmt"
	"os"
	"time"

	"google.golang.org/grpc/health"
	"google.golang.org/grpc/health/grpc_health_v1"

	"github.com/jraft-go/jraft/admin/grpchealth"
	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// empty stands for your state machine.
type empty struct{}

func (empty) Apply(raft.Entry) any             { return "applied" }
func (empty) Snapshot() (fsm.Saver, error)     { return fsm.Bytes(nil), nil }
func (empty) Restore(fsm.SnapshotReader) error { return nil }

func ExamplePublishLeader() {
	ctx := context.Background()
	dir, err := os.MkdirTemp("", "example")
	if err != nil {
		panic(err)
	}
	defer os.RemoveAll(dir)
	n, err := node.Start(node.Options{
		ID: "n1", Dir: dir, Peers: []raft.Peer{{ID: "n1", Addr: "n1:7000"}},
		StateMachine: empty{}, Transport: transport.NewNetwork(1).Transport("n1:7000"),
	})
	if err != nil {
		panic(err)
	}
	defer n.Stop(ctx)

	h := health.NewServer() // register it with your gRPC server
	go grpchealth.PublishLeader(ctx, n, h)

	// A client's load balancer asks this of every member.
	request := &grpc_health_v1.HealthCheckRequest{Service: "raft.leader/default"}
	for ; ; time.Sleep(time.Millisecond) {
		reply, _ := h.Check(ctx, request)
		if reply.GetStatus() == grpc_health_v1.HealthCheckResponse_SERVING {
			break
		}
	}
	fmt.Println(n.Status().Leader.ID, "leads")
	// Output: n1 leads
}
