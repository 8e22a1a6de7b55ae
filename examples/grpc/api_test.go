package main

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"math"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	reflectionpb "google.golang.org/grpc/reflection/grpc_reflection_v1"
	"google.golang.org/grpc/status"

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
	for _, c := range []struct {
		key   string
		delta int64
		code  codes.Code
		value int64
	}{
		{"", 5, codes.OK, 5},
		{"a", -2, codes.OK, 3},
		{"b", 1, codes.OK, 4},
		{"a", -2, codes.OK, 3},
		{"a", 7, codes.AlreadyExists, 0},
		{"", math.MaxInt64, codes.OutOfRange, 0},
		{"", 0, codes.OK, 4},
	} {
		reply, err := g.client.IncrementAndGet(withKey(t.Context(), c.key), &request{Delta: c.delta})
		require.Equal(t, c.code, status.Code(err), "%v: %v", c, err)
		require.Equal(t, c.value, reply.GetValue(), "%v", c)
	}
}

func TestGrpcurlGetsPlainStatusCodes(t *testing.T) {
	slow.Test(t)
	program, err := exec.LookPath("grpcurl")
	if err != nil {
		t.Skip("needs grpcurl on the PATH")
	}
	g := startGroup(t, 1)
	grpcurl := func(flags, args string) string {
		cmd := exec.Command(program, strings.Fields("-cacert tls/n1/ca.crt -cert tls/app/tls.crt -key tls/app/tls.key "+
			flags+" "+g.peers[0].Addr+" "+args)...)
		cmd.Dir = g.dir
		out, _ := cmd.CombinedOutput() // the output shows a failure
		return string(out)
	}
	const add = "counter.v1.Counter/IncrementAndGet"

	require.Contains(t, grpcurl("", "describe"), "rpc Describe")
	require.Contains(t, grpcurl(`-d {"delta":5}`, add), `"value": "5"`)
	for range 2 {
		require.Contains(t, grpcurl(`-H idempotency-key:k -d {"delta":1}`, add), `"value": "6"`)
	}
	require.Contains(t, grpcurl(`-H idempotency-key:k -d {"delta":2}`, add), "Code: AlreadyExists")
	require.Contains(t, grpcurl(`-d {"delta":"9223372036854775807"}`, add), "Code: OutOfRange")
}

func TestCounterRefusesBadCommands(t *testing.T) {
	var c counter
	c.value.Store(-2)
	for _, data := range [][]byte{nil, []byte("1"), encode(math.MinInt64)} {
		require.Implements(t, (*error)(nil), c.Apply(raft.Entry{Data: data}))
	}
	require.Equal(t, int64(math.MaxInt64-2), c.Apply(raft.Entry{Data: encode(math.MaxInt64)}))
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
	for _, name := range []string{"counter.v1.Counter", "jraft.Member"} {
		symbol := &reflectionpb.ServerReflectionRequest_FileContainingSymbol{FileContainingSymbol: name}
		require.NoError(t, stream.Send(&reflectionpb.ServerReflectionRequest{MessageRequest: symbol}))
		reply, err := stream.Recv()
		require.NoError(t, err)
		require.NotEmpty(t, reply.GetFileDescriptorResponse().GetFileDescriptorProto())
	}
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
