package main

import (
	"context"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/jraft-go/jraft/examples/grpc/internal/counterpb"
	"github.com/jraft-go/jraft/node"
)

// service implements the API in counter.proto. Its handlers pass their context to the member, and return the member's errors.
type service struct {
	counterpb.UnimplementedCounterServer
	counter counter
	node    *node.Node
}

func (s *service) IncrementAndGet(ctx context.Context, r *counterpb.IncrementAndGetRequest) (*counterpb.Value, error) {
	// readme:begin
	result, err := s.node.Apply(ctx, encode(r.Delta))
	if err != nil {
		return nil, err
	}
	if refusal, ok := result.Value.(error); ok {
		return nil, status.Error(codes.OutOfRange, refusal.Error())
	}
	return &counterpb.Value{Value: result.Value.(int64)}, nil
	// readme:end
}

func (s *service) Get(ctx context.Context, _ *counterpb.GetRequest) (*counterpb.Value, error) {
	return node.Query(ctx, s.node, func() (*counterpb.Value, error) {
		return &counterpb.Value{Value: s.counter.value.Load()}, nil
	})
}
