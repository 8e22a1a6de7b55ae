package mesh

import (
	"crypto/tls"
	"fmt"
	"strconv"

	"github.com/jraft-go/jraft/internal/envelope"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// Header has the fields of a handshake. Both sides send their wire version, their release, their cluster and
// their own address. Unknown fields are ignored.
type Header map[string][]string

// Greeting is what the other end presented in a handshake. None of it has been verified yet.
type Greeting struct {
	Header Header
	TLS    *tls.ConnectionState // nil without TLS
}

// IsHello reports whether the header is that of a handshake.
func (h Header) IsHello() bool { return len(h[keyVersion]) > 0 }

// IsForStream reports whether the handshake is for a message stream, rather than for request-reply RPCs.
func (h Header) IsForStream() bool { return len(h[keyLane]) > 0 }

func (h Header) set(key, value string) { h[key] = []string{value} }

const (
	keyVersion = "jraft-wire"
	keyRelease = "jraft-release"
	keyCluster = "jraft-cluster"
	keyAddr    = "jraft-addr"
	keyExpires = "jraft-expires" // milliseconds until the dialing side's certificate expires
	keyLane    = "jraft-lane"

	// keyCertificate has the opener's report of the server's certificate; see [ReportCertificate].
	keyCertificate = "jraft-certificate"
	// keyRecheck has the milliseconds after which the server wants a new stream, with a new report.
	keyRecheck = "jraft-recheck"

	// keyProcess has a random ID that a transport draws when it starts.
	keyProcess = "jraft-process"
	// keyMembers has the introductions of a stream's opener, or the receiver's answer.
	keyMembers = "jraft-members"
	// keyIDs lists the IDs of the receiver's members.
	keyIDs = "jraft-ids"

	// keyCompression lists the methods of compression that the sender of the handshake uses.
	keyCompression     = "jraft-compression"
	compressionDeflate = "deflate"

	laneControl = "control"
	laneBulk    = "bulk"

	maxAddrBytes    = 256
	maxProcessBytes = 64
)

func (t *Transport) newHello(cluster string) Header {
	h := Header{keyVersion: {strconv.Itoa(transport.WireVersion)}, keyRelease: {strconv.Itoa(t.o.release)},
		keyCluster: {cluster}, keyProcess: {t.process}}
	if addr := t.Addr(); addr != "" {
		h.set(keyAddr, addr)
	}
	if t.o.compression {
		h.set(keyCompression, compressionDeflate)
	}
	return h
}

// verifyHello checks the version, the cluster and the release that the peer sent.
func verifyHello(h Header, cluster string) error {
	version, theirs := single(h, keyVersion), single(h, keyCluster)
	if own := strconv.Itoa(transport.WireVersion); version != own {
		return fmt.Errorf("%w: the peer uses version %.20q, this process %q; upgrade the older one",
			transport.ErrWireVersion, version, own)
	}
	if theirs != cluster {
		return fmt.Errorf("%w: the peer belongs to %.64q, this process to %q", raft.ErrWrongCluster,
			theirs, cluster)
	}
	if isTooOld(h) {
		return fmt.Errorf("%w: %s", transport.ErrWireVersion, envelope.TooOld)
	}
	return nil
}

// isTooOld reports whether the sender of a handshake runs a release before [envelope.OldestRelease]. A later release than
// this one is accepted, because only that release knows which earlier ones it can run beside.
func isTooOld(h Header) bool {
	// Releases before 16 send no number.
	release, err := strconv.Atoi(single(h, keyRelease))
	return err != nil || release < envelope.OldestRelease
}

// processIn returns the process ID in a handshake header, or "" if there is no valid one.
func processIn(h Header) string {
	if process := single(h, keyProcess); len(process) <= maxProcessBytes {
		return process
	}
	return ""
}

// single returns the value of key in h, or "" unless the key has exactly one value.
func single(h Header, key string) string {
	if v := h[key]; len(v) == 1 {
		return v[0]
	}
	return ""
}

// Remote is the authenticated process at the other end of an incoming stream or call.
type Remote struct {
	identity
	cluster string
	lane    string
	// conn tracks the connection's resource limits. It is nil unless the listener was wrapped by Transport.Limit.
	conn *Conn
	// peer holds the outgoing connections and counters for the remote process. It may be nil, for example if that
	// process advertises no address.
	peer *peer
	// compresses is true if both processes use compression.
	compresses bool
	// reported is the validity of this process's certificate as the peer has seen it, or zero.
	reported validity
	// process is the random ID of the peer's transport.
	process string
	// introduced lists the members that the peer has introduced in its handshake.
	introduced []introduction
}

// Authenticate checks the peer's certificate, and then the wire version and cluster in its handshake header. conn is
// nil unless the listener that accepted the connection was wrapped by [Transport.Limit].
func (t *Transport) Authenticate(g Greeting, conn *Conn) (r *Remote, err error) {
	cluster, ok := t.registry.Cluster()
	if !ok {
		return nil, ErrNoCluster
	}
	r = &Remote{cluster: cluster, lane: single(g.Header, keyLane), conn: conn, compresses: t.o.compressesWith(g.Header)}
	if r.identity, err = t.identifyIncoming(g.TLS, cluster); err == nil {
		err = verifyHello(g.Header, cluster)
	}
	if err != nil {
		t.CountRefusal(err)
		return nil, err
	}
	r.reported = t.recordReport(g.Header)
	r.process, r.introduced = processIn(g.Header), parseIntroductions(single(g.Header, keyMembers))
	conn.setMember(t.o.maxPendingBytes())
	if addr := single(g.Header, keyAddr); addr != "" && len(addr) <= maxAddrBytes {
		r.peer = t.peer(addr)
		if r.peer != nil {
			r.peer.source.note(conn, r.lane)
			r.peer.retryNow() // the peer is evidently running, so skip any backoff
		}
	}
	return r, nil
}

// CheckCertificate returns an error unless the client's TLS certificate identifies a member of this cluster.
func (t *Transport) CheckCertificate(state *tls.ConnectionState) error {
	cluster, ok := t.registry.Cluster()
	if !ok {
		return ErrNoCluster
	}
	_, err := t.identifyIncoming(state, cluster)
	if err != nil {
		t.CountRefusal(err)
	}
	return err
}

// Welcome returns the handshake header with which to answer an authenticated peer.
func (t *Transport) Welcome(r *Remote) Header {
	h := t.newHello(r.cluster)
	if !r.compresses {
		// Advertise compression only if the peer's header did. A proxy may have stripped that field, and both sides
		// must agree on whether to compress.
		delete(h, keyCompression)
	}
	h.set(keyIDs, t.members.formatIDs())
	if len(r.introduced) > 0 {
		h.set(keyMembers, t.members.answer(r.introduced))
	}
	if r.ids != nil {
		h.set(keyExpires, strconv.FormatInt(r.remaining().Milliseconds(), 10))
	}
	t.askForRecheck(h, r.reported)
	return h
}
