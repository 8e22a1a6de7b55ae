package main

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/jraft-go/jraft/examples/grpc/internal/counterpb"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

// callTime limits the calls of clients that set no deadline, which would otherwise wait as long as there is no leader.
const callTime = 10 * time.Second

var errNoMember = status.Error(codes.Unavailable, "this member is starting or stopping, and has applied nothing; call another one")

// service implements the API in counter.proto.
type service struct {
	counterpb.UnimplementedCounterServer
	counter counter
	node    *node.Node
	// gate is locked while there is no running member. Each call holds a read lock, so Lock waits for the open calls.
	gate sync.RWMutex
}

func (s *service) IncrementAndGet(ctx context.Context, r *counterpb.IncrementAndGetRequest) (*counterpb.Value, error) {
	if !s.gate.TryRLock() {
		return nil, errNoMember
	}
	defer s.gate.RUnlock()
	ctx, cancel := context.WithTimeout(ctx, callTime)
	defer cancel()
	var expires time.Time
	if r.Expires != nil {
		expires = r.Expires.AsTime()
	}
	result, err := s.node.Apply(ctx, encode(r.Delta), node.OnceByKey(r.Key, expires))
	if err != nil {
		return nil, toStatus(err, r.Key != "")
	}
	value, ok := result.Value.(int64)
	if !ok { // the state machine has refused the command
		return nil, status.Error(codes.OutOfRange, fmt.Sprint(result.Value))
	}
	return &counterpb.Value{Value: value}, nil
}

// toStatus converts a member's error. Clients and proxies retry Unavailable, so it must mean that a retry is safe.
func toStatus(err error, idempotent bool) error {
	code := codes.Unknown
	switch {
	case errors.Is(err, raft.ErrKeyReused):
		code = codes.AlreadyExists
	case errors.Is(err, raft.ErrKeyExpired):
		code = codes.FailedPrecondition
	case errors.Is(err, raft.ErrBusy), errors.Is(err, raft.ErrDiskFull):
		code = codes.ResourceExhausted
	case raft.IsTimeout(err):
		code = status.FromContextError(err).Code()
	case idempotent, raft.OutcomeOf(err) == raft.NotAppended:
		code = codes.Unavailable
	}
	return status.Error(code, err.Error())
}

func (s *service) Get(ctx context.Context, _ *counterpb.GetRequest) (*counterpb.Value, error) {
	if !s.gate.TryRLock() {
		return nil, errNoMember
	}
	defer s.gate.RUnlock()
	ctx, cancel := context.WithTimeout(ctx, callTime)
	defer cancel()
	value, err := node.Query(ctx, s.node, func() (int64, error) { return s.counter.value.Load(), nil })
	if err != nil {
		return nil, toStatus(err, true)
	}
	return &counterpb.Value{Value: value}, nil
}
