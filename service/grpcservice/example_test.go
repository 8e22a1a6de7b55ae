package grpcservice_test

import (
	"context"
	"fmt"
	"io"
	"net"
	"os"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	pb "google.golang.org/grpc/interop/grpc_testing"
	"google.golang.org/grpc/metadata"

	"github.com/jraft-go/jraft/client/grpcclient"
	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/service/grpcservice"
	"github.com/jraft-go/jraft/transport"
)

// journal stands for your state machine. It appends each command to a text.
type journal struct{ text string }

func (j *journal) Apply(e raft.Entry) any {
	j.text += string(e.Data)
	return j.text
}

func (j *journal) Snapshot() (fsm.Saver, error) { return fsm.Bytes([]byte(j.text)), nil }

func (j *journal) Restore(r fsm.SnapshotReader) error {
	text, err := io.ReadAll(r)
	j.text = string(text)
	return err
}

// api stands for your gRPC service.
type api struct {
	pb.UnimplementedTestServiceServer
	node *node.Node
}

func (a api) UnaryCall(ctx context.Context, r *pb.SimpleRequest) (*pb.SimpleResponse, error) {
	result, err := a.node.Apply(ctx, r.GetPayload().GetBody())
	if err != nil {
		return nil, err
	}
	return &pb.SimpleResponse{Payload: &pb.Payload{Body: []byte(result.Value.(string))}}, nil
}

// This service has a port of its own. Beyond loopback, give both sides credentials with TLS.
func Example() {
	ctx := context.Background()
	dir, err := os.MkdirTemp("", "example")
	if err != nil {
		panic(err)
	}
	defer os.RemoveAll(dir)
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		panic(err)
	}
	n, err := node.Start(node.Options{
		ID: "n1", Dir: dir, Peers: []raft.Peer{{ID: "n1", Addr: "n1:7000"}},
		StateMachine: new(journal), Transport: transport.NewNetwork(1).Transport("n1:7000"),
		Labels: map[string]string{grpcservice.AddrLabel: listener.Addr().String()},
	})
	if err != nil {
		panic(err)
	}
	defer n.Stop(ctx)
	server := grpcservice.NewServer()
	pb.RegisterTestServiceServer(server, api{node: n})
	server.Attach(n)
	go server.Serve(listener)
	defer server.Stop()

	conn, err := grpcclient.New([]string{listener.Addr().String()}, grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		panic(err)
	}
	defer conn.Close()
	// The connection makes a key for each call. With a key of your own, you can repeat a call yourself.
	ctx = metadata.AppendToOutgoingContext(ctx, "idempotency-key", "order-17")
	for range 2 {
		reply, err := pb.NewTestServiceClient(conn).UnaryCall(ctx, &pb.SimpleRequest{Payload: &pb.Payload{Body: []byte("once")}})
		fmt.Println(string(reply.GetPayload().GetBody()), err)
	}
	// Output:
	// once <nil>
	// once <nil>
}
