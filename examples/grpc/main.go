// Command grpc is a replicated counter with a gRPC API. Each member has one port for its clients and for Raft, keeps its
// log in bbolt, and uses mutual TLS. README.md shows how to run a group.
package main

// This needs protoc, protoc-gen-go and protoc-gen-go-grpc.
//go:generate protoc --go_out=internal/counterpb --go_opt=paths=source_relative --go-grpc_out=internal/counterpb --go-grpc_opt=paths=source_relative counter.proto

import (
	"context"
	"errors"
	"flag"
	"log"
	"os"
	"os/signal"
	"syscall"

	"github.com/jraft-go/jraft/raft"
)

var (
	peerList  = flag.String("peers", "", "for a member the group's first members, and for a client any of them, as ID=HOST:PORT,...")
	tlsDir    = flag.String("tls", "", "the directory with tls.crt and tls.key, and for a member with ca.crt")
	trust     = flag.String("trust", "", "the other side's authority: the clients' for a member, the members' for a client")
	id        = flag.String("id", "", "this member's ID")
	addr      = flag.String("addr", "", "this member's address, if it joins later and so is not in --peers")
	dir       = flag.String("dir", "", "this member's data directory")
	bootstrap = flag.Bool("bootstrap", false, "create the group; give this to one member, at its first start")
	adminAddr = flag.String("admin", "", "an optional address on loopback for raftctl, whose changes need $COUNTER_PASSWORD")
)

func main() {
	flag.Parse()
	if err := run(); err != nil {
		log.Fatal(err)
	}
}

func run() error {
	if flag.NArg() == 0 || *peerList == "" || *tlsDir == "" || *trust == "" {
		return errors.New("usage: grpc --peers ID=HOST:PORT,... --tls DIR --trust FILE [flags] serve | get | add NUMBER")
	}
	peers, err := raft.ParsePeers(*peerList)
	if err != nil {
		return err
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if flag.Arg(0) == "serve" && flag.NArg() == 1 {
		return serve(ctx, peers)
	}
	return runClient(ctx, peers, flag.Args())
}
