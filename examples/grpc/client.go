package main

import (
	"context"
	"fmt"
	"strconv"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"

	"github.com/jraft-go/jraft/client/grpcclient"
	"github.com/jraft-go/jraft/examples/grpc/internal/counterpb"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport/pki"
)

func runClient(ctx context.Context, peers []raft.Peer, args []string) error {
	config, err := pki.MutualTLS(*tlsDir, *trust)
	if err != nil {
		return err
	}
	var addrs []string
	for _, p := range peers {
		addrs = append(addrs, p.Addr)
	}
	conn, err := grpcclient.New(addrs, grpc.WithTransportCredentials(credentials.NewTLS(config)))
	if err != nil {
		return err
	}
	defer conn.Close()
	client := counterpb.NewCounterClient(conn)
	var reply *counterpb.Value
	switch delta, invalid := strconv.ParseInt(args[len(args)-1], 10, 64); {
	case args[0] == "add" && len(args) == 2 && invalid == nil:
		reply, err = client.IncrementAndGet(ctx, &counterpb.IncrementAndGetRequest{Delta: delta})
	case args[0] == "get" && len(args) == 1:
		reply, err = client.Get(ctx, &counterpb.GetRequest{})
	default:
		err = fmt.Errorf("%q is not a command: use serve, get or add NUMBER, after the flags", args)
	}
	if err == nil {
		fmt.Println(reply.Value)
	}
	return err
}
