package grpctransport

import (
	"errors"
	"fmt"
	"strconv"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/jraft-go/jraft/internal/envelope"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// The handshake is in the headers of a stream. Both sides send their wire version and their
// cluster, and the one that dialed also sends its own address. A refusal has its reason in a
// trailer, which tells it from an error of gRPC.
const (
	keyVersion  = "jraft-wire"
	keyCluster  = "jraft-cluster"
	keyAddr     = "jraft-addr"
	keyExpires  = "jraft-expires"  // milliseconds until the dialing side's certificate expires
	keyRevision = "jraft-revision" // the newest that the receiving side of a stream understands
	keyRefused  = "jraft-refused"

	refusedVersion  = "version"
	refusedCluster  = "cluster"
	refusedIdentity = "identity"
	refusedBusy     = "busy" // this and those below are for calls only
	refusedSize     = "size"
	refusedMember   = "member"
	refusedServer   = "server"
	refusedFailed   = "failed"

	maxAddrBytes = 256
)

func newHello(cluster, addr string) metadata.MD {
	md := metadata.Pairs(keyVersion, strconv.Itoa(transport.WireVersion), keyCluster, cluster)
	if addr != "" {
		md.Set(keyAddr, addr)
	}
	return md
}

// verifyHello checks the version and the cluster that the peer sent.
func verifyHello(md metadata.MD, cluster string) error {
	version, theirs := single(md, keyVersion), single(md, keyCluster)
	if own := strconv.Itoa(transport.WireVersion); version != own {
		return fmt.Errorf("%w: the peer uses version %.20q, this process %q; upgrade the older one",
			transport.ErrWireVersion, version, own)
	}
	if theirs != cluster {
		return fmt.Errorf("%w: the peer belongs to %.64q, this process to %q", raft.ErrWrongCluster,
			theirs, cluster)
	}
	return nil
}

// revisionOf returns the newest revision that both the peer and this release understand.
func revisionOf(header metadata.MD) envelope.Revision {
	r, _ := strconv.ParseUint(single(header, keyRevision), 10, 8) // 0 if there is none
	return min(envelope.Revision(r), envelope.Newest)
}

// single returns the value of a header that must come once, or "".
func single(md metadata.MD, key string) string {
	if v := md.Get(key); len(v) == 1 {
		return v[0]
	}
	return ""
}

// callError is how an error of a call travels.
type callError struct {
	err    error
	reason string
	code   codes.Code
}

func callErrors() []callError {
	return []callError{
		{raft.ErrBusy, refusedBusy, codes.ResourceExhausted},
		{raft.ErrTooLarge, refusedSize, codes.InvalidArgument},
		{transport.ErrNoMember, refusedMember, codes.NotFound},
		{transport.ErrNoServer, refusedServer, codes.Unimplemented},
		{transport.ErrServe, refusedFailed, codes.Unknown},
	}
}

// encodeRefusal returns what the peer gets instead of an error. It does not contain the cluster id,
// because the peer may be anybody.
func encodeRefusal(err error) (metadata.MD, error) {
	code, reason, text := codes.InvalidArgument, "", err.Error()
	switch {
	case errors.Is(err, raft.ErrWrongCluster):
		code, reason = codes.FailedPrecondition, refusedCluster
		text = "the peer belongs to another cluster; its log names both"
	case errors.Is(err, errIdentity):
		code, reason = codes.PermissionDenied, refusedIdentity
	case errors.Is(err, transport.ErrWireVersion):
		code, reason = codes.OutOfRange, refusedVersion
	default:
		for _, r := range callErrors() {
			if errors.Is(err, r.err) {
				code, reason = r.code, r.reason
				break
			}
		}
	}
	return metadata.Pairs(keyRefused, reason), status.Error(code, text)
}

// decodeRefusal returns the error that the peer has encoded, or err if there is none.
func decodeRefusal(err error, trailer metadata.MD) error {
	text := status.Convert(err).Message()
	switch single(trailer, keyRefused) {
	case refusedCluster:
		return fmt.Errorf("%w: refused by the peer: %s", raft.ErrWrongCluster, text)
	case refusedVersion:
		return fmt.Errorf("%w: refused by the peer: %s", transport.ErrWireVersion, text)
	case refusedIdentity:
		text = strings.TrimPrefix(text, errIdentity.Error()+": ")
		return fmt.Errorf("%w by the peer: %s", errIdentity, text)
	}
	for _, r := range callErrors() {
		if single(trailer, keyRefused) == r.reason {
			return fmt.Errorf("%w: refused by the peer: %s", r.err, text)
		}
	}
	return err
}
