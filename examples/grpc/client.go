package main

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	_ "google.golang.org/grpc/health" // enables healthCheckConfig
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/resolver"
	"google.golang.org/grpc/resolver/manual"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/jraft-go/jraft/examples/grpc/internal/counterpb"
	"github.com/jraft-go/jraft/raft"
)

// A client retries a call for retryTime. Its keys last twice as long, to allow for a leader whose clock is ahead.
const retryTime, attemptTime = 30 * time.Second, 2 * time.Second

func runClient(ctx context.Context, peers []raft.Peer, args []string) error {
	creds, err := clientCredentials(*tlsDir, *trust)
	if err != nil {
		return err
	}
	conn, err := dial(peers, creds)
	if err != nil {
		return err
	}
	defer conn.Close()
	client := counterpb.NewCounterClient(conn)
	var reply *counterpb.Value
	switch delta, invalid := strconv.ParseInt(args[len(args)-1], 10, 64); {
	case args[0] == "add" && len(args) == 2 && invalid == nil:
		reply, err = increment(ctx, client, delta)
	case args[0] == "get" && len(args) == 1:
		reply, err = retry(ctx, client.Get, &counterpb.GetRequest{})
	default:
		err = fmt.Errorf("%q is not a command: use serve, get or add NUMBER, after the flags", args)
	}
	if err == nil {
		fmt.Println(reply.Value)
	}
	return err
}

func clientCredentials(dir, authority string) (credentials.TransportCredentials, error) {
	own, err := tls.LoadX509KeyPair(filepath.Join(dir, "tls.crt"), filepath.Join(dir, "tls.key"))
	if err != nil {
		return nil, err
	}
	text, err := os.ReadFile(authority)
	if err != nil {
		return nil, err
	}
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM(text) {
		return nil, fmt.Errorf("%s has no certificate", authority)
	}
	return credentials.NewTLS(&tls.Config{Certificates: []tls.Certificate{own}, RootCAs: roots}), nil
}

// dial returns a connection whose calls go to the member that reports itself as the leader.
func dial(peers []raft.Peer, creds credentials.TransportCredentials) (*grpc.ClientConn, error) {
	var state resolver.State
	for _, p := range peers {
		state.Addresses = append(state.Addresses, resolver.Address{Addr: p.Addr, ServerName: p.Addr})
	}
	members := manual.NewBuilderWithScheme("members")
	members.InitialState(state)
	return grpc.NewClient("members:///counter", grpc.WithResolvers(members), grpc.WithTransportCredentials(creds),
		grpc.WithDefaultServiceConfig(`{"loadBalancingConfig": [{"round_robin": {}}],
			"healthCheckConfig": {"serviceName": "raft.leader/default"}}`),
		grpc.WithDefaultCallOptions(grpc.WaitForReady(true)),
		// A frozen leader can't report that it no longer leads. Only unanswered pings reveal it.
		grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: 10 * time.Second, Timeout: attemptTime}),
		// By default, gRPC would wait for up to two minutes before it tries a restarted member.
		grpc.WithConnectParams(grpc.ConnectParams{MinConnectTimeout: 5 * time.Second,
			Backoff: backoff.Config{BaseDelay: 100 * time.Millisecond, Multiplier: 2, Jitter: 0.2, MaxDelay: time.Second}}))
}

// increment adds delta once, however many attempts that takes.
func increment(ctx context.Context, client counterpb.CounterClient, delta int64) (*counterpb.Value, error) {
	return retry(ctx, client.IncrementAndGet, &counterpb.IncrementAndGetRequest{
		Delta: delta, Key: rand.Text(), Expires: timestamppb.New(time.Now().Add(2 * retryTime))})
}

// retry repeats an idempotent call. Each attempt has its own deadline, so that a frozen member costs only that attempt.
func retry[R any](ctx context.Context, call func(context.Context, R, ...grpc.CallOption) (*counterpb.Value, error),
	request R) (*counterpb.Value, error) {
	ctx, cancel := context.WithTimeout(ctx, retryTime)
	defer cancel()
	for {
		attempt, cancel := context.WithTimeout(ctx, attemptTime)
		reply, err := call(attempt, request)
		cancel()
		if c := status.Code(err); c != codes.Unavailable && c != codes.DeadlineExceeded && c != codes.ResourceExhausted {
			return reply, err
		}
		select {
		case <-time.After(100 * time.Millisecond):
		case <-ctx.Done():
			return nil, fmt.Errorf("gave up, but an attempt may have been applied: %w", err)
		}
	}
}
