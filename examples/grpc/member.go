package main

import (
	"context"
	"errors"
	"log"
	"path/filepath"
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/health"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/reflection"

	"github.com/jraft-go/jraft/admin/grpchealth"
	"github.com/jraft-go/jraft/examples/grpc/internal/counterpb"
	"github.com/jraft-go/jraft/logmanager/boltlog"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/service/grpcservice"
	"github.com/jraft-go/jraft/transport/grpctransport"
)

// cluster is the cluster ID, which the members' certificates must name.
const cluster = "counter"

// serve runs a member until ctx ends or the member fails.
func serve(ctx context.Context, peers []raft.Peer) error {
	self := raft.Peer{ID: raft.PeerID(*id), Addr: *addr}
	if i := slices.IndexFunc(peers, func(p raft.Peer) bool { return p.ID == self.ID }); i >= 0 && self.Addr == "" {
		self.Addr = peers[i].Addr
	}
	if self.ID == "" || self.Addr == "" || *dir == "" {
		return errors.New("a member needs --dir, --id, and --addr unless it is in --peers")
	}
	mode := node.BootstrapDefault
	if *bootstrap {
		mode = node.BootstrapIfEmpty
	}

	creds, err := grpctransport.ServerCredentials(*trust) // the clients' authority
	if err != nil {
		return err
	}
	server := grpcservice.NewServer(append(grpctransport.ServerOptions(grpctransport.DefaultMaxMessageBytes), grpc.Creds(creds))...)
	defer func() {
		time.AfterFunc(5*time.Second, server.Stop) // a client may keep a stream open for ever
		server.GracefulStop()
	}()
	s, probes := new(service), health.NewServer()
	counterpb.RegisterCounterServer(server, s)
	healthpb.RegisterHealthServer(server, probes)
	reflection.Register(server)

	transport, err := grpctransport.Listen(self.Addr, grpctransport.WithServer(server.Server), grpctransport.WithTLSFiles(
		filepath.Join(*tlsDir, "tls.crt"), filepath.Join(*tlsDir, "tls.key"), filepath.Join(*tlsDir, "ca.crt")))
	if err != nil {
		return err
	}
	defer transport.Close()
	store, err := boltlog.Open(filepath.Join(*dir, "log.db"), boltlog.Options{Cluster: cluster, Peer: self.ID})
	if err != nil {
		return err
	}
	defer store.Close()
	s.node, err = node.Start(node.Options{
		ID: self.ID, Cluster: cluster, Dir: *dir, Peers: peers, Bootstrap: mode,
		StateMachine: &s.counter, Store: store, Transport: transport,
		Labels: map[string]string{grpcservice.AddrLabel: self.Addr},
	})
	if err != nil {
		return err
	}
	defer s.node.Stop(context.Background())
	server.Attach(s.node)
	defer func() {
		probes.Shutdown()
		limited, cancel := context.WithTimeout(context.Background(), 10*time.Second)
		defer cancel()
		if err := server.Drain(limited); err != nil {
			log.Print(err)
		}
	}()
	go grpchealth.PublishLeader(context.Background(), s.node, probes) // for clients in other languages

	log.Printf("%s serves on %s", self.ID, self.Addr)
	select {
	case <-ctx.Done():
		return nil
	case err := <-serveAdmin(s.node):
		return err
	case <-s.node.Done():
		return s.node.Err()
	}
}
