package grpcservice

import (
	"context"
	"crypto/sha256"
	"slices"

	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/protobuf/proto"

	"github.com/jraft-go/jraft/internal/net/grpcwire"
	"github.com/jraft-go/jraft/internal/routecalls"
)

// ByRequest makes the group recognize a retry of the call by its request, instead of by the bytes of its commands. Call it
// before the first command, if a command has a new time or ID in each attempt, or is encoded with gob or from a map:
//
//	if err := grpcservice.ByRequest(ctx, request); err != nil {
//		return nil, err
//	}
//
// Without it, the retry of such a command fails with AlreadyExists. proto.Marshal orders a map at random, unless you set
// the option Deterministic.
//
// The group then can't tell the call's commands apart, except by their positions. So a retry must not skip a command because
// the state has changed. Reply with the command's result, and not with a value that the handler has drawn.
// ByRequest does not affect the commands of package typed, whose encoding is stable.
func ByRequest(ctx context.Context, request proto.Message) error {
	text, err := proto.MarshalOptions{Deterministic: true}.Marshal(request)
	if err == nil {
		routecalls.RequestOf(ctx).CompareBy(sha256.Sum256(text))
	}
	return err
}

// clientOf reads the key of a call. What it compares must never change, because a retry may reach another release.
func clientOf(ctx context.Context, method string) routecalls.Client {
	header := func(name string) []string { return metadata.ValueFromIncomingContext(ctx, name) }
	c := routecalls.Client{Key: grpcwire.Last(header(grpcwire.OwnKey)), ParseExpiry: grpcwire.ExpiryOf,
		IsRetry: header(grpcwire.IsRetry) != nil, Credentials: [3][]string{{method}}}
	if c.Key == "" {
		// Nobody can guess a generated key. So its credentials are not compared, and a token may change between attempts.
		c.Key = grpcwire.Last(header(grpcwire.GeneratedKey))
		c.Expires = c.Key
		return c
	}
	c.Credentials[1] = slices.Concat(header("authorization"), header("x-api-key"))
	c.Credentials[2] = certificateNames(ctx)
	return c
}

// certificateNames returns the names in the caller's certificate, which a renewal keeps.
func certificateNames(ctx context.Context) []string {
	caller, ok := peer.FromContext(ctx)
	if !ok {
		return nil
	}
	info, _ := caller.AuthInfo.(credentials.TLSInfo)
	if len(info.State.PeerCertificates) == 0 {
		return nil
	}
	leaf := info.State.PeerCertificates[0]
	names := slices.Concat([]string{leaf.Subject.String()}, leaf.DNSNames, leaf.EmailAddresses)
	for _, uri := range leaf.URIs {
		names = append(names, uri.String())
	}
	slices.Sort(names)
	return names
}
