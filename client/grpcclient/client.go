// Package grpcclient connects generated gRPC stubs to a group whose members use package grpcservice, and hides the failure of
// single members:
//
//	conn, err := grpcclient.New([]string{"n1:7000", "n2:7000"}, grpc.WithTransportCredentials(creds))
//	...
//	reply, err := pb.NewCounterClient(conn).Add(ctx, request)
//
// The connection prefers the leader, and otherwise uses any live member. It leaves a frozen member within about three seconds.
//
// # Retries
//
// Each unary call gets an idempotency key, and is retried until its deadline, but for at most a minute. A call whose outcome is
// unknown is repeated only if all its attempts go to servers that have confirmed, on the very connection, that they apply keys.
// So a group can adopt package grpcservice, or drop it, one member at a time. While it does, each address must lead to a single
// server: a proxy that spreads the calls of one connection would confirm for all of them.
//
// An attempt ends when its member has been without a leader, or behind its group, for a minute. On a member that is well,
// only the call's deadline limits the handler.
//
// If a call fails, errors.Is(err, client.ErrNotApplied) says that it has changed nothing. A handler's own status is returned as it
// is. After any other error the call may have been applied, and the code is never Unavailable.
//
// A handler must send its commands within about a minute, because the key then expires. For a longer call, or to repeat a call
// later, set the metadata "idempotency-key" to a key of your own, which the group remembers for an hour. Such a call never
// returns ErrNotApplied, because an earlier call may have had the key.
//
// Streams go to the same member as calls would, but get no key, and are not repeated.
//
// # Members
//
// The connection learns the addresses that members publish with grpcservice.AddrLabel, so it outlasts the members that you
// have named. It learns only if its TLS verifies servers in the standard way, which excludes plain text and InsecureSkipVerify.
// A learned host must pass that same verification before it gets any call or credentials.
//
// A connection stays with the group that it has found first, even if an address passes to another group of the same name. So
// make a new connection after the group was created again, as from a backup.
package grpcclient

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/attributes"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/resolver"
	"google.golang.org/grpc/resolver/manual"

	"github.com/jraft-go/jraft/internal/address"
)

// New returns a connection to the group that has members at the given addresses, each a host with a port. It does not wait for
// any member. Close the connection when you no longer need it.
//
// The options are those of grpc.NewClient, and must include transport credentials. Your interceptors see each call once,
// with all its attempts. gRPC's own retries, service configs, resolvers and HTTPS_PROXY are not used.
//
// Pass a token with grpc.WithPerRPCCredentials, and not from an interceptor or a call's metadata. Otherwise the call that asks each
// server whether it applies keys lacks the token.
func New(addrs []string, opts ...grpc.DialOption) (*grpc.ClientConn, error) {
	if len(addrs) == 0 {
		return nil, errors.New("grpcclient: name the address of at least one member")
	}
	for _, addr := range addrs {
		if err := address.CheckTCP(addr); err != nil {
			return nil, fmt.Errorf("grpcclient: the address %q is not HOST:PORT: %w", addr, err)
		}
	}
	g := &group{given: slices.Clone(addrs), changed: make(chan struct{})}
	source := manual.NewBuilderWithScheme(balancerName)
	source.InitialState(resolver.State{Attributes: attributes.New(groupKey{}, g)})
	conn, err := grpc.NewClient(source.Scheme()+":///"+addrs[0], slices.Concat([]grpc.DialOption{
		// Pings end the streams of a frozen member, and the calls that can't be repeated. Ten seconds is gRPC's minimum.
		grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: 10 * time.Second, Timeout: 10 * time.Second}),
		// By default, gRPC would wait for up to two minutes before it tries a restarted member.
		grpc.WithConnectParams(grpc.ConnectParams{MinConnectTimeout: 10 * time.Second,
			Backoff: backoff.Config{BaseDelay: 100 * time.Millisecond, Multiplier: 2, Jitter: 0.2, MaxDelay: time.Second}}),
	}, opts, []grpc.DialOption{
		grpc.WithResolvers(source), grpc.WithNoProxy(), grpc.WithDisableRetry(), grpc.WithChainUnaryInterceptor(g.invoke),
		grpc.WithDefaultServiceConfig(`{"loadBalancingConfig": [{"` + balancerName + `": {}}]}`),
		grpc.WithIdleTimeout(0), // an idle connection must follow the members too
	})...)
	if err != nil {
		return nil, err
	}
	conn.Connect()
	return conn, nil
}
