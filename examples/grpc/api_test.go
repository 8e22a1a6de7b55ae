package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"math"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	reflectionpb "google.golang.org/grpc/reflection/grpc_reflection_v1"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/jraft-go/jraft/examples/grpc/internal/counterpb"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
	"github.com/jraft-go/jraft/transport/grpctransport"
)

type request = counterpb.IncrementAndGetRequest

func TestStatusCodes(t *testing.T) {
	slow.Test(t)
	g := startGroup(t, 1)
	in := func(d time.Duration) *timestamppb.Timestamp { return timestamppb.New(time.Now().Add(d)) }
	for _, c := range []struct {
		request *request
		code    codes.Code
		value   int64
	}{
		{&request{Delta: 5}, codes.OK, 5},
		{&request{Delta: -2, Key: "a", Expires: in(5 * time.Minute)}, codes.OK, 3},
		{&request{Delta: 1, Key: "b"}, codes.OK, 4},
		{&request{Delta: -2, Key: "a", Expires: in(5 * time.Minute)}, codes.OK, 3},
		{&request{Delta: 7, Key: "a", Expires: in(5 * time.Minute)}, codes.AlreadyExists, 0},
		{&request{Delta: 7, Key: "c", Expires: in(-time.Minute)}, codes.FailedPrecondition, 0},
		{&request{Delta: math.MaxInt64}, codes.OutOfRange, 0},
		{&request{}, codes.OK, 4},
	} {
		reply, err := g.client.IncrementAndGet(t.Context(), c.request)
		require.Equal(t, c.code, status.Code(err), "%v: %v", c.request, err)
		require.Equal(t, c.value, reply.GetValue(), "%v", c.request)
	}
}

func TestUnavailableMeansThatARetryIsSafe(t *testing.T) {
	for _, c := range []struct {
		cause          error
		outcome        raft.Outcome
		plain, withKey codes.Code
	}{
		{raft.ErrStopped, raft.NotAppended, codes.Unavailable, codes.Unavailable},
		{raft.ErrLeadershipLost, raft.Unknown, codes.Unknown, codes.Unavailable},
		{raft.ErrStopped, raft.Committed, codes.Unknown, codes.Unavailable},
		{raft.ErrBusy, raft.NotAppended, codes.ResourceExhausted, codes.ResourceExhausted},
		{raft.ErrDiskFull, raft.NotAppended, codes.ResourceExhausted, codes.ResourceExhausted},
		{context.DeadlineExceeded, raft.Unknown, codes.DeadlineExceeded, codes.DeadlineExceeded},
		{context.Canceled, raft.Unknown, codes.Canceled, codes.Canceled},
	} {
		err := &raft.Error{Op: "apply", Outcome: c.outcome, Err: c.cause}
		require.Equal(t, c.plain, status.Code(toStatus(err, false)), err)
		require.Equal(t, c.withKey, status.Code(toStatus(err, true)), err)
	}
}

func TestCallsWithoutAMemberAreUnavailable(t *testing.T) {
	s := new(service)
	s.gate.Lock()
	_, err := s.IncrementAndGet(t.Context(), &request{Delta: 1})
	require.Equal(t, codes.Unavailable, status.Code(err))
	_, err = s.Get(t.Context(), &counterpb.GetRequest{})
	require.Equal(t, codes.Unavailable, status.Code(err))
}

func TestCounterRefusesBadCommands(t *testing.T) {
	var c counter
	c.value.Store(-2)
	for _, data := range [][]byte{nil, []byte("1"), encode(math.MinInt64)} {
		require.Implements(t, (*error)(nil), c.Apply(raft.Entry{Data: data}))
	}
	require.Equal(t, int64(math.MaxInt64-2), c.Apply(raft.Entry{Data: encode(math.MaxInt64)}))
}

// failsOnce is a client whose first increment fails. It records the requests.
type failsOnce struct {
	counterpb.CounterClient
	requests []*request
}

func (c *failsOnce) IncrementAndGet(_ context.Context, r *request, _ ...grpc.CallOption) (*counterpb.Value, error) {
	c.requests = append(c.requests, r)
	if len(c.requests) == 1 {
		return nil, errNoMember
	}
	return &counterpb.Value{}, nil
}

// A group has room for about a million keys. TestStatusCodes shows that the service passes their expiry on.
func TestKeysOfTheClientLastAMinute(t *testing.T) {
	var c failsOnce
	for range 2 {
		_, err := increment(t.Context(), &c, 1)
		require.NoError(t, err)
	}
	require.Len(t, c.requests, 3)
	require.Equal(t, c.requests[0].Key, c.requests[1].Key)
	require.NotEqual(t, c.requests[1].Key, c.requests[2].Key)
	for _, r := range c.requests {
		require.WithinRange(t, r.Expires.AsTime(), time.Now().Add(retryTime), time.Now().Add(time.Minute))
	}
}

func TestOnlyTheMembersAuthorityMakesMembers(t *testing.T) {
	slow.Test(t)
	g := startGroup(t, 1)
	g.raftctl("cert authority other.pem")
	g.raftctl("cert member tls/other --authority other.pem --cluster counter --id n2 --host 127.0.0.1")
	g.raftctl("cert member tls/n2 --authority clients.pem --cluster counter --id n2 --host 127.0.0.1")
	file := func(name string) string { return filepath.Join(g.dir, "tls", name) }
	authority, err := os.ReadFile(file("n1/ca.crt"))
	require.NoError(t, err)
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(authority)
	get := func(creds credentials.TransportCredentials) codes.Code {
		_, err := counterpb.NewCounterClient(g.connect(0, creds)).Get(t.Context(), &counterpb.GetRequest{})
		return status.Code(err)
	}

	require.Equal(t, codes.Unavailable, get(credentials.NewTLS(&tls.Config{RootCAs: roots})))
	require.Equal(t, codes.Unavailable, get(g.credentials("tls/other")))
	require.Equal(t, codes.OK, get(g.credentials("tls/n2")))

	n2, err := grpctransport.Listen("127.0.0.1:0", grpctransport.WithCluster(cluster), grpctransport.WithLogger(nil),
		grpctransport.WithTLSFiles(file("n2/tls.crt"), file("n2/tls.key"), file("n1/ca.crt")))
	require.NoError(t, err)
	defer n2.Close()
	_, err = n2.Call(t.Context(), g.peers[0].Addr, &transport.Request{Cluster: cluster, Group: "default", From: "n2", To: "n1"})
	require.ErrorContains(t, err, "the members' authorities don't accept it")
}

func TestCommandLineAndReflection(t *testing.T) {
	slow.Test(t)
	g := startGroup(t, 1)
	run := func(args string) (string, error) {
		out, err := g.command(strings.Fields("--tls tls/app --trust tls/n1/ca.crt " + args)...).CombinedOutput()
		return string(out), err
	}
	for _, step := range [][2]string{{"add 5", "5\n"}, {"add -7", "-2\n"}, {"get", "-2\n"}} {
		out, err := run(step[0])
		require.NoError(t, err, out)
		require.Equal(t, step[1], out)
	}
	for args, problem := range map[string]string{"": "usage", "add x": "not a command", "add": "not a command", "serve": "needs --dir"} {
		out, err := run(args)
		require.Error(t, err)
		require.Contains(t, out, problem)
	}

	stream, err := reflectionpb.NewServerReflectionClient(g.connect(0, g.creds)).ServerReflectionInfo(t.Context())
	require.NoError(t, err)
	symbol := &reflectionpb.ServerReflectionRequest_FileContainingSymbol{FileContainingSymbol: "counter.v1.Counter"}
	require.NoError(t, stream.Send(&reflectionpb.ServerReflectionRequest{MessageRequest: symbol}))
	reply, err := stream.Recv()
	require.NoError(t, err)
	require.NotEmpty(t, reply.GetFileDescriptorResponse().GetFileDescriptorProto())
}

func TestChangesNeedThePassword(t *testing.T) {
	try := func(method, password string) error {
		r := httptest.NewRequest(method, "/", nil)
		r.Header.Set("Authorization", "Bearer "+password)
		return authorize(r)
	}
	t.Setenv("COUNTER_PASSWORD", "")
	require.Error(t, try(http.MethodPost, ""))
	t.Setenv("COUNTER_PASSWORD", "secret")
	require.Error(t, try(http.MethodPost, "wrong"))
	require.NoError(t, errors.Join(try(http.MethodPost, "secret"), try(http.MethodGet, "")))
}
