// Package grpcservice serves your gRPC API on a member of a group, so that a retried call is applied once, and a failed call
// says whether it may have been applied. Package grpcclient is its client, but any gRPC client can call it.
//
// A unary handler passes its context to the member, and returns the member's error as it is:
//
//	func (s *counter) Add(ctx context.Context, r *pb.AddRequest) (*pb.Value, error) {
//		result, err := s.node.Apply(ctx, encode(r.Delta))
//		if err != nil {
//			return nil, err
//		}
//		return &pb.Value{Value: result.Value.(int64)}, nil
//	}
//
// # Keys
//
// Each command with that context gets the call's idempotency key and its position within the call, unless it has a key of its
// own. A retry runs the handler again, and each command that has run returns its first result. So:
//
//   - A command without the call's context, or from Node.Submit, is applied again by a retry. So is any other side effect.
//   - Each attempt must send the same commands in the same order. If their bytes may vary, see [ByRequest].
//   - Check conditions inside the command. Before the command, a retry would see the effect of its own first attempt.
//   - A call's commands take turns, one round trip each.
//
// A caller can choose the key with the metadata "idempotency-key". The group remembers such a key for an hour, and refuses it for
// another method, another client certificate's names, or another "authorization" or "x-api-key".
//
// # Status codes
//
// A handler's own status is sent as it is. Other errors get these codes, which describe the present attempt:
//
//	Unavailable         nothing was applied: retry on any member
//	ResourceExhausted   nothing was applied: the group is overloaded, or a disk is full
//	InvalidArgument     nothing was applied: the command is too large, or can't be encoded
//	FailedPrecondition  the command has refused, or needs a version that not all members run
//	DeadlineExceeded, Canceled, Unknown
//	                    a command may have been applied: retry only with the same key
//	AlreadyExists       the key belongs to another command or caller: don't retry
//	Internal            a command may have been applied, and a retry can't help, as after the key's expiry
//
// An error of service.Error gets the code that corresponds to its HTTP status. gRPC itself also returns Unavailable when a
// connection breaks during a call, so other clients must send a key with each write that they retry.
//
// Streams get no key, and their errors are not converted.
package grpcservice

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/keepalive"

	"github.com/jraft-go/jraft/internal/address"
	"github.com/jraft-go/jraft/internal/handle"
	"github.com/jraft-go/jraft/internal/routecalls"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

// AddrLabel is the label in Options.Labels with which a member publishes the host and port of its gRPC service. Every
// member lists those addresses to any client that your interceptors let pass. Without the label, clients learn no addresses.
const AddrLabel = "grpc-addr"

// streamWorkers is the number of goroutines that gRPC reuses for calls. A keyed command needs a deep stack, and growing a new one
// takes a tenth of a call's CPU time. If all workers are busy, gRPC starts another goroutine.
const streamWorkers = 128

var errNoMember = &raft.Error{Op: "call", Outcome: raft.NotAppended,
	Err: errors.New("this server has no member, because it has not called Attach yet, or is stopping")}

// Server is a gRPC server for one member. Register your services on it, and call [Server.Attach]. Then call Serve, or share
// the port with Raft by passing the field Server to grpctransport.WithServer.
type Server struct {
	*grpc.Server

	mu sync.Mutex
	// member is nil before Attach and after Drain.
	member *node.Node
	// calls counts the open unary calls.
	calls sync.WaitGroup
}

// NewServer is grpc.NewServer with this package's interceptor, which runs after yours. The server also has the method
// /jraft.Member/Describe, which package grpcclient calls once a second. If your interceptors refuse that method, clients
// neither learn the members nor repeat a call whose outcome is unknown.
func NewServer(opts ...grpc.ServerOption) *Server {
	s := new(Server)
	s.Server = grpc.NewServer(slices.Concat(
		[]grpc.ServerOption{
			// Allow the pings of package grpcclient, which come ten seconds apart.
			grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{MinTime: 5 * time.Second}),
			grpc.NumStreamWorkers(streamWorkers),
		},
		opts,
		[]grpc.ServerOption{grpc.ChainUnaryInterceptor(s.interceptCall), grpc.ChainStreamInterceptor(s.interceptStream)},
	)...)
	s.registerDescribe()
	return s
}

// Attach lets calls reach your handlers, which use the member n. Until then, calls and streams fail with Unavailable. So the
// server may start before the member, as it must if it shares its port with Raft. Attach logs a warning if [AddrLabel] is malformed.
func (s *Server) Attach(n *node.Node) {
	if n != nil {
		checkLabel(n)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.member = n
}

func checkLabel(n *node.Node) {
	addr := handle.Open(n).Label(AddrLabel)
	if err := address.CheckTCP(addr); addr != "" && err != nil {
		handle.Open(n).Logger().Warn("gRPC clients can't learn this member's address: set the label to HOST:PORT",
			"label", AddrLabel, "value", addr, "error", err)
	}
}

// Drain refuses new calls and streams with Unavailable, and waits until the open unary calls have ended, or until ctx ends.
// To shut down without failing a call, call Drain and Node.Stop, close the transport, and then stop the server.
func (s *Server) Drain(ctx context.Context) error {
	s.Attach(nil)
	ended := make(chan struct{})
	go func() {
		s.calls.Wait()
		close(ended)
	}()
	select {
	case <-ended:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("grpcservice: calls are still open: %w", context.Cause(ctx))
	}
}

func (s *Server) attached() *node.Node {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.member
}

// admit counts an open call, unless the server has no member.
func (s *Server) admit() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.member != nil {
		s.calls.Add(1)
	}
	return s.member != nil
}

// isOfProgram returns false for the methods that work without a member: Raft's, and gRPC's own, such as health and reflection.
func isOfProgram(method string) bool {
	return !slices.ContainsFunc([]string{"/jraft.Transport/", "/jraft.Member/", "/grpc.health.", "/grpc.reflection.", "/grpc.channelz."},
		func(prefix string) bool { return strings.HasPrefix(method, prefix) })
}

func (s *Server) interceptCall(ctx context.Context, request any, info *grpc.UnaryServerInfo, handler grpc.UnaryHandler) (any, error) {
	if !isOfProgram(info.FullMethod) {
		return handler(ctx, request)
	}
	if !s.admit() {
		return nil, judge(errNoMember, routecalls.Summary{HasFailed: true}).send(ctx)
	}
	defer s.calls.Done()
	route := &routecalls.Request{Client: clientOf(ctx, info.FullMethod)}
	defer route.NoteReturn()
	reply, err := handler(routecalls.WithRequest(ctx, route), request)
	if err != nil {
		return nil, judge(err, route.Calls()).send(ctx)
	}
	return reply, nil
}

func (s *Server) interceptStream(service any, stream grpc.ServerStream, info *grpc.StreamServerInfo, handler grpc.StreamHandler) error {
	if isOfProgram(info.FullMethod) && s.attached() == nil {
		return judge(errNoMember, routecalls.Summary{HasFailed: true}).send(stream.Context())
	}
	return handler(service, stream)
}
